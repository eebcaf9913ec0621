/** Takes a whole zone away, often for so long that its replicas are rebuilt in the others. */
import { zoneOf } from '../../zones.ts';
import type { Fault } from '../fault.ts';
import { separate } from '../network/links.ts';

const lossEveryMs = 15_000;
const lossMsMin = 1000;
const lossMsMax = 20_000;

export const zoneLosses: Fault = {
  background: true,
  create(context) {
    const { world, swarm, random, nodes, hold, repeat, onCutOff } = context;
    let count = 0;
    let lostUntil = 0;
    const lose = (): void => {
      if (world.scheduler.now() < lostUntil) return;
      const chosen = random.pick(nodes.slice(0, swarm.nodes));
      const inside = nodes.filter(({ nodeId }) => zoneOf(swarm, nodeId) === zoneOf(swarm, chosen.nodeId));
      const outside = nodes.filter((node) => !inside.includes(node));
      if (outside.length === 0) return;
      const durationMs = random.between(lossMsMin, lossMsMax);
      lostUntil = world.scheduler.now() + durationMs;
      count += 1;
      if (random.chance(0.5)) {
        separate(context, [inside, outside], durationMs);
        return onCutOff(chosen);
      }
      const running = inside.filter((node) => node.state() === 'up');
      for (const node of running) node.cutPower();
      hold(durationMs, () => running.forEach((node) => node.start()));
    };
    return {
      start: () => repeat(swarm.zoned ? lossEveryMs : 0, lose),
      counters: () => ({ zoneLosses: count }),
    };
  },
};
