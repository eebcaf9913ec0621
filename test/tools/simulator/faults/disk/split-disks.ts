/** Fills the disk of a node while one of its partitions is split: into the margin, or below the reserve. */
import type { SplitRecord } from '../../../../../src/cluster/map/split-records.ts';
import type { SplitMoment } from '../../checkers/split-checker.ts';
import type { SimNode } from '../../world/sim-node.ts';
import type { Fault, FaultContext } from '../fault.ts';

/** The chance at each moment. A split has many loads. */
const fillChances: Readonly<Record<SplitMoment, number>> = {
  recorded: 0.2,
  loaded: 0.05,
  'caught up': 0.1,
  narrowed: 0.2,
  abandoned: 0.1,
};
const filledMsMin = 200;

export const splitDisks: Fault = {
  background: true,
  create(context) {
    const { world, swarm, random, hold, drawDurationMs } = context;
    let count = 0;
    return {
      onSplit(split, moment) {
        if (!swarm.fillsSplitDisks || !random.chance(fillChances[moment])) return;
        const { disk } = fillDiskOf(split, context);
        count += 1;
        hold(drawDurationMs(filledMsMin), () => disk.setFreeBytes());
      },
      counters: () => ({ lowDisks: count, yieldedSplits: world.splits?.abandonedFor('disk') ?? 0 }),
    };
  },
};

/** Returns the node whose disk it has filled. */
export function fillDiskOf(
  { replicas }: SplitRecord,
  { world, random, nodes }: Pick<FaultContext, 'world' | 'random' | 'nodes'>,
): SimNode {
  const { diskFreeBytesMin, diskFreeBytesMargin } = world.config.storage;
  const node = random.pick(nodes.filter((one) => replicas.some(({ nodeId }) => nodeId === one.nodeId)));
  node.disk.setFreeBytes(diskFreeBytesMin + Math.floor(random.between(-1, 1) * diskFreeBytesMargin));
  return node;
}
