/**
 * Cancels splits at an operator's request. The parent's log decides whether that is still possible.
 *
 * Safety: the wanted count is lowered, and `auto` is paused, before any parent is asked. Every new split compares the
 * revision of that record, so it is either recorded before this write and seen here, or not at all. If the controller
 * fails after the write, the splits in flight merely continue.
 */
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { ChangeOptions, ClusterChangeOutcome } from '../../admin/change-types.ts';
import type { LiveMap } from '../../map/live-map.ts';
import type { SplitPause, SplitRecord } from '../../map/split-records.ts';
import { notWritten, withSplits } from '../outcomes.ts';
import type { PartitioningGoal } from './partitioning-goal.ts';
import type { Splits } from './splits.ts';

export interface CancelPorts {
  readonly map: LiveMap;
  readonly goal: PartitioningGoal;
  readonly splits: Splits;
  readonly bytesOf: (partition: PartitionId) => number;
}

/** Without a `partition`, it cancels all splits. Either way, those that have not begun are dropped. */
export async function cancelSplits(
  ports: CancelPorts,
  partition: PartitionId | undefined,
  { dryRun, deadlineAt }: ChangeOptions,
): Promise<ClusterChangeOutcome> {
  const { map, goal, splits } = ports;
  const named = partition === undefined ? undefined : splits.of(partition);
  if (partition !== undefined && named === undefined) return notSplitting(map, partition);
  if (named !== undefined && named.phase !== 'copy') return { type: 'refused', detail: tooLate(named) };
  const chosen = (): readonly SplitRecord[] => (named === undefined ? splits.unfinished() : [named]);
  const pause = goal.pauseFromNow('cancelled');
  if (dryRun) return accepted(ports, chosen(), pause);

  const before = goal.record;
  const count = Math.min(before.count, map.partitions.length);
  // After the pause, `auto` needs a reason of that time to split for its nodes.
  if (!(await goal.write({ count, pause, ...(before.auto && { autoCount: 1 }) }, deadlineAt))) return notWritten;
  const ended = await Promise.all(chosen().map((split) => splits.cancel(split, deadlineAt)));
  const open = ended.find(({ phase }) => phase === 'copy');
  if (open !== undefined) {
    const detail = `partition ${open.parent} did not confirm the cancellation: check "flotilla ops", and cancel again`;
    return { type: 'unknown', detail };
  }
  if (named === undefined || ended[0]?.phase === 'abandoned') return accepted(ports, ended, pause);
  // A refusal changes nothing.
  const restored = { count: before.count, autoCount: before.autoCount, pause: before.pause };
  const isRestored = await goal.write(restored, deadlineAt);
  return isRestored ? { type: 'refused', detail: tooLate(named) } : notWritten;
}

function accepted(
  { goal, bytesOf }: CancelPorts,
  splits: readonly SplitRecord[],
  pause: SplitPause,
): ClusterChangeOutcome {
  const isLate = ({ phase }: SplitRecord): boolean => phase === 'prune' || phase === 'done';
  const cancelled = splits
    .filter((split) => !isLate(split))
    .map(({ parent, child }) => ({ partition: parent, child, bytes: Math.round(bytesOf(parent) / 2) }));
  const risks = splits.filter(isLate).map(tooLate);
  return withSplits(cancelled, goal.record.auto ? [...risks, goal.describe(pause)] : risks);
}

function notSplitting(map: LiveMap, id: PartitionId): ClusterChangeOutcome {
  if (map.abandoned.some(({ child }) => child === id)) {
    return { type: 'refused', detail: `the split that would have created partition ${id} was already abandoned` };
  }
  return map.partitions.some((partition) => partition.id === id)
    ? { type: 'refused', detail: `partition ${id} is not being split` }
    : { type: 'not_found', detail: `There is no data partition ${id} in this cluster.` };
}

function tooLate({ parent, child }: SplitRecord): string {
  return `it is too late to cancel the split of partition ${parent}: partition ${child} has taken over its share of the keys`;
}
