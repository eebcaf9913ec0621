/** Kills a node. Its disk keeps what was written, synced or not. */
import type { Fault } from '../fault.ts';

export const kill: Fault = {
  create: ({ hold }) => ({
    inject({ node, durationMs }) {
      if (node.state() !== 'up') return;
      node.kill();
      hold(durationMs, () => node.start());
    },
  }),
};
