/** Delays the messages from one node to another. */
import type { Fault } from '../fault.ts';

export const clog: Fault = {
  create: ({ world: { network }, random, nodes, hold }) => ({
    inject({ durationMs }) {
      const [from, to] = random.shuffle(nodes);
      if (from === undefined || to === undefined) return;
      network.clog(from.nodeId, to.nodeId, random.magnitude(20, 3000));
      hold(durationMs, () => network.clog(from.nodeId, to.nodeId, 0));
    },
  }),
};
