/** Kills a node, and crashes it up to four more times while it starts. */
import type { Fault } from '../fault.ts';

export const crashAtStart: Fault = {
  create: ({ world: { scheduler }, random, record }) => ({
    inject({ node }) {
      if (node.state() !== 'up') return;
      node.kill();
      record();
      let atMs = 20;
      for (let crashes = random.whole(1, 4); crashes > 0; crashes -= 1) {
        scheduler.after(atMs, () => node.start());
        atMs += random.magnitude(0.01, 30);
        const cutsPower = random.chance(0.5);
        scheduler.after(atMs, () => {
          if (cutsPower) node.cutPower();
          else node.kill();
        });
        atMs += random.magnitude(1, 100);
      }
      scheduler.after(atMs, () => node.start());
    },
  }),
};
