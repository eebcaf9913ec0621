/**
 * Leaves a disk with so little free space that its node refuses writes, but enough that it keeps running. The history
 * shows that a refused write was not applied.
 */
import type { Fault } from '../fault.ts';

const lowMsMin = 50;
const lowMsMax = 4000;

export const lowDisks: Fault = {
  background: true,
  create({ world, swarm, random, nodes, repeat }) {
    const { diskFreeBytesMin, diskFreeBytesStop } = world.config.storage;
    let count = 0;
    const fill = (): void => {
      const { disk } = random.pick(nodes);
      disk.setFreeBytes(Math.floor(random.between(diskFreeBytesStop, diskFreeBytesMin)));
      count += 1;
      world.scheduler.after(random.magnitude(lowMsMin, lowMsMax), () => disk.setFreeBytes());
    };
    return {
      start: () => repeat(swarm.lowDiskEveryMs, fill),
      heal: () => nodes.forEach(({ disk }) => disk.setFreeBytes()),
      counters: () => ({ lowDisks: count }),
    };
  },
};
