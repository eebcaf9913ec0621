/** Sets a node's wall clock forward or back by up to eleven days. */
import type { Fault } from '../fault.ts';

export const clockJump: Fault = {
  create: ({ random, record }) => ({
    inject({ node }) {
      node.clock.wallOffsetMs = random.between(-1, 1) * random.magnitude(1000, 1e9);
      record();
    },
  }),
};
