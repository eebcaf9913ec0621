/** Fills a disk, so that its writes fail. */
import type { Fault } from '../fault.ts';

export const fullDisk: Fault = {
  create: ({ hold }) => ({
    inject({ node, durationMs }) {
      node.disk.setFull(true);
      hold(durationMs, () => node.disk.setFull(false));
    },
  }),
};
