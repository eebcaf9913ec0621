/** Kills all nodes at once, or cuts their power. */
import type { Fault } from '../fault.ts';

export const killAll: Fault = {
  create: ({ random, nodes, hold }) => ({
    inject({ durationMs }) {
      const cutsPower = random.chance(0.5);
      for (const node of nodes) {
        if (cutsPower) node.cutPower();
        else node.kill();
      }
      hold(durationMs, () => nodes.forEach((node) => node.start()));
    },
  }),
};
