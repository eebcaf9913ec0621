/** Shuts a node down gracefully. It is killed if it has not stopped by the time of its restart. */
import type { Fault } from '../fault.ts';

export const shutdown: Fault = {
  create: ({ hold }) => ({
    inject({ node, durationMs }) {
      if (node.state() !== 'up' || node.isPaused()) return;
      node.shutDown();
      hold(durationMs, () => {
        node.kill();
        node.start();
      });
    },
  }),
};
