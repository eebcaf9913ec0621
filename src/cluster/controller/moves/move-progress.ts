/** Reads from a leader's view of its group how far a move has come, and what stops it. Pure. */
import type { NodeId } from '../../../core/ports/ids.ts';
import type { BlockReason } from '../../admin/change-types.ts';
import type { GroupView, MemberProgress } from '../../admin/group-members.ts';
import type { Marks } from '../../admin/stall-detector.ts';
import type { StepContext } from './move.ts';
import { lowOnSpace, nodeDown, unexplained } from '../block-reasons.ts';

export interface MoveBlockReason extends BlockReason {
  /** The destination that cannot take the replica. Another node may be able to. */
  readonly destination?: NodeId;
}

export type Learner = MemberProgress & { readonly nodeId: NodeId };

export function learnersOf({ configuration, progress }: GroupView): readonly Learner[] {
  return progress
    .filter(({ replicaId }) => configuration.learners.includes(replicaId))
    .map((learner) => ({ ...learner, nodeId: configuration.hosts.get(learner.replicaId) as NodeId }));
}

/** A learner that has held entries and needs another snapshot was outrun by the writes, so its bytes do not count. */
export function marksOf(view: GroupView, target: readonly NodeId[]): Marks {
  const { hosts, voters } = view.configuration;
  const marks: Record<string, number> = {};
  for (const [replicaId, host] of hosts) {
    if (target.includes(host as NodeId)) marks[`role of ${host}`] = voters.includes(replicaId) ? 2 : 1;
  }
  for (const { nodeId, matchIndex, snapshot } of learnersOf(view)) {
    if (matchIndex > 0) marks[`lag of ${nodeId}`] = matchIndex - view.lastIndex;
    else if (snapshot !== undefined) marks[`bytes of ${nodeId}`] = snapshot.sentBytes;
  }
  return marks;
}

/** Whether the learner's first snapshot is queued or in flight, and nothing is known to be wrong with it. */
export function awaitsSnapshot({ state, matchIndex, recentlyActive, snapshotFailure }: Learner): boolean {
  return state === 'snapshot' && matchIndex === 0 && recentlyActive && snapshotFailure === undefined;
}

/** Why a stalled move does not advance. `blockedBy` is what its last step reported. */
export function blockReasonOf(
  view: GroupView,
  { target, blockedBy }: { readonly target: readonly NodeId[]; readonly blockedBy: string | undefined },
  { isUp, isLow, promotionLagMax }: StepContext,
): MoveBlockReason {
  const { hosts, voters } = view.configuration;
  const leader = hosts.get(view.leader) as NodeId;
  const low = target.find((nodeId) => isLow(nodeId) && !voters.some((id) => hosts.get(id) === nodeId));
  if (low !== undefined) return { ...lowOnSpace([low]), destination: low };
  const learners = learnersOf(view);
  const silent = learners.find(({ recentlyActive }) => !recentlyActive)?.nodeId;
  if (silent !== undefined) {
    return { ...(isUp(silent) ? noLink(leader, silent) : nodeDown([silent])), destination: silent };
  }
  const behind = learners.find(
    ({ state, matchIndex }) => state !== 'replicate' || view.lastIndex - matchIndex > promotionLagMax,
  );
  if (behind !== undefined) return slowLearner(leader, behind);
  const down = target.filter((nodeId) => !isUp(nodeId));
  return down.length > 0 ? nodeDown(down) : unexplained(blockedBy ?? 'the move has come no further', leader);
}

function noLink(leader: NodeId, learner: NodeId): BlockReason {
  return {
    cause: 'no_link',
    detail: `${learner} does not respond to ${leader}, the leader`,
    remedy: `Check the network between ${leader} and ${learner}, and read the log of ${learner}.`,
  };
}

function slowLearner(leader: NodeId, { nodeId, state, matchIndex, snapshotFailure }: Learner): MoveBlockReason {
  if (matchIndex > 0) {
    const symptom = state === 'snapshot' ? 'needs one snapshot after another' : 'does not catch up';
    return {
      cause: 'too_slow',
      detail: `${nodeId} ${symptom}`,
      remedy: `Check the disk and network of ${nodeId}, raise placement.moveBytesPerSecondMax, or write less.`,
    };
  }
  const remedy = `Read the logs of ${leader} and ${nodeId}, and check the network between them.`;
  if (snapshotFailure === undefined) {
    return { cause: 'snapshot', detail: `the copy from ${leader} to ${nodeId} has come no further`, remedy };
  }
  return { cause: 'snapshot', detail: `${snapshotFailure} (to ${nodeId})`, remedy, destination: nodeId };
}
