/** Splits partitions through the admin interface, and kills or pauses some parents' leaders while they hand over. */
import type { ClusterChange } from '../../../../../src/cluster/admin/change-types.ts';
import type { PartitionDescriptor } from '../../../../../src/cluster/map/descriptors.ts';
import { rootOf, type PartitionMap } from '../../../../../src/cluster/map/partition-map.ts';
import type { Fault, FaultContext } from '../fault.ts';

const changeTimeoutMs = 5000;
/** More partitions make a run slower, and find nothing new. */
export const splitsMax = 8;
/** No part of a bootstrap partition gets narrower than this share of it, so its lowest hashes never move. */
export const narrowestShare = 1 / 16;
/** A split without faults takes a few dozen round trips, so the other faults would rarely meet one. */
const disturbedShare = 0.5;
const countShare = 0.2;

export const partitionSplits: Fault = {
  background: true,
  create: (context) => ({
    start: () => context.repeat(context.swarm.splitEveryMs, () => attempt(context, context.world.map.partitions)),
    onWaiting({ partition }) {
      if (!context.swarm.splits) return false;
      attempt(
        context,
        context.world.map.partitions.filter(({ id }) => id === partition),
      );
      return true;
    },
    counters: () => ({ splits: context.world.splits?.count ?? 0 }),
  }),
};

function attempt(context: FaultContext, candidates: readonly PartitionDescriptor[]): void {
  const { world, nodes, random } = context;
  const [contact] = random.shuffle(nodes.filter((node) => node.admin() !== undefined));
  const [partition] = random.shuffle(candidates.filter((one) => isWideEnough(world.map, one)));
  const admin = contact?.admin();
  if (contact === undefined || admin === undefined || partition === undefined) return;
  const splits = (world.splits?.count ?? 0) + (world.splits?.copying.length ?? 0);
  if (splits >= splitsMax) return;
  // The controller then chooses the partitions, and splits several at once.
  const count = context.swarm.partitions + Math.min(splitsMax, splits + random.whole(1, 3));
  const change: ClusterChange = random.chance(countShare)
    ? { type: 'set_partitions', count }
    : { type: 'split_partition', partition: partition.id };
  contact.run(() => {
    const options = { dryRun: false, deadlineAt: admin.nowMs() + changeTimeoutMs };
    contact.counted(admin.changeCluster(change, options)).then(
      (outcome) => {
        world.trace.text(`split ${outcome.type}`);
        world.trace.note(() => `${JSON.stringify(change)}: ${JSON.stringify(outcome)}`);
        if (outcome.type === 'accepted' && random.chance(disturbedShare)) disturbLater(context, partition);
      },
      (error: unknown) => world.violated(error),
    );
  });
}

export function isWideEnough(map: PartitionMap, { id, from, to }: PartitionDescriptor): boolean {
  const family = map.partitions.filter((other) => rootOf(map, other.id) === rootOf(map, id));
  const width = family.reduce((sum, one) => sum + one.to - one.from + 1, 0);
  return (to - from + 1) / 2 >= width * narrowestShare;
}

function disturbLater(context: FaultContext, { id }: PartitionDescriptor): void {
  const { world, nodes, random, hold, drawDurationMs, isHealed } = context;
  world.scheduler.after(random.magnitude(20, 2000), () => {
    const leader = nodes.find((node) => node.replica(id)?.leads === true);
    if (leader === undefined || isHealed()) return;
    if (random.chance(0.5)) {
      leader.kill();
      hold(drawDurationMs(50), () => leader.start());
    } else {
      leader.pause();
      hold(drawDurationMs(50), () => leader.resume());
    }
  });
}
