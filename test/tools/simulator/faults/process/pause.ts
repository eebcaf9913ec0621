/** Suspends a node, as SIGSTOP or a long garbage collection does. */
import type { Fault } from '../fault.ts';

export const pause: Fault = {
  create: ({ hold }) => ({
    inject({ node, durationMs }) {
      if (node.state() !== 'up' || node.isPaused()) return;
      node.pause();
      hold(durationMs, () => node.resume());
    },
  }),
};
