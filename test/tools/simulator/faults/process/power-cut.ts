/**
 * Cuts the power of a node. Writes that were not synced may be lost. Half of the cuts wait for the next election and
 * follow it within milliseconds, when a vote has only just been written.
 */
import type { Fault, Target } from '../fault.ts';

export const powerCut: Fault = {
  create({ world, random, hold, isHealed }) {
    let delayed: Target | undefined;
    const cut = ({ node, durationMs }: Target): void => {
      if (node.state() !== 'up' || isHealed()) return;
      node.cutPower();
      hold(durationMs, () => node.start());
    };
    return {
      inject(target) {
        if (delayed === undefined && random.chance(0.5)) delayed = target;
        else cut(target);
      },
      onElected() {
        const target = delayed;
        delayed = undefined;
        if (target !== undefined) world.scheduler.after(random.magnitude(0.05, 5), () => cut(target));
      },
    };
  },
};
