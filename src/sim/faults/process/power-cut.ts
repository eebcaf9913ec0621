/** Cuts the power of a node. Writes that were not synced may be lost. */
import type { Fault } from '../fault.ts';

export const powerCut: Fault = {
  create: ({ hold }) => ({
    inject({ node, durationMs }) {
      if (node.state() !== 'up') return;
      node.cutPower();
      hold(durationMs, () => node.start());
    },
  }),
};
