/** Once injected, crashes nodes during half of all later snapshot installations and replica destructions. */
import type { Fault } from '../fault.ts';

export const crashAtInstall: Fault = {
  create({ world, random, hold, isHealed }) {
    let isArmed = false;
    return {
      inject() {
        isArmed = true;
      },
      onInstalling(node) {
        if (!isArmed || isHealed() || !random.chance(0.5)) return;
        const cutsPower = random.chance(0.5);
        const { starts } = node;
        world.scheduler.after(random.magnitude(0.05, 20), () => {
          if (node.starts !== starts || node.state() !== 'up' || isHealed()) return;
          if (cutsPower) node.cutPower();
          else node.kill();
          hold(random.magnitude(50, 2000), () => node.start());
        });
      },
    };
  },
};
