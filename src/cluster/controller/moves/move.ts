/**
 * Computes the next step of a move from only the target nodes and the leader's view of the group. It does not matter
 * which controller took the previous step, or whether it saw the outcome: any controller reads the group and continues.
 *
 * The new members are first added as learners. Once all have caught up, one joint change swaps the voters. Learners
 * that are not in the target, such as those of a redirected move, are removed.
 *
 * A node that is low on disk space gets no learner, and an existing one is removed to free its space. The group ignores
 * a learner's free space and would keep filling the disk, and as a voter the replica would block the group's writes.
 */
import type { Configuration, ConfigurationChange, ReplicaId } from '../../../core/raft/types.ts';
import type { NodeId } from '../../../core/ports/ids.ts';
import type { SnapshotProgress } from '../../../core/ports/snapshot.ts';
import type { GroupView } from '../../admin/group-members.ts';
import type { MoveStep } from '../../admin/change-types.ts';
import { promotionLagBytesMax } from '../../replica/catch-up/catch-up.ts';
import { chooseTransferee } from '../../replica/transferee.ts';

export interface StepContext {
  /** A learner may become a voter when it lacks no more entries than this. */
  readonly promotionLagMax: number;
  /** Whether the node is known to be low on disk space. */
  readonly isLow: (nodeId: NodeId) => boolean;
  /** Whether the controller is connected to the node. */
  readonly isUp: (nodeId: NodeId) => boolean;
  /** The move removes a replica that was wiped or quarantined. Such a replica never responds, although its node may. */
  readonly isPurge?: boolean;
}

export type NextStep =
  | { readonly type: 'change'; readonly step: MoveStep; readonly change: ConfigurationChange }
  | {
      readonly type: 'wait';
      readonly step: MoveStep;
      readonly why: string;
      readonly lag: number;
      readonly progress: number;
    }
  /** The group has committed the target membership. */
  | { readonly type: 'done' };

export function nextStep(view: GroupView, target: readonly NodeId[], context: StepContext): NextStep {
  const { configuration, committed } = view;
  if (configuration.votersOutgoing.length > 0) {
    return waits('leave', 'the change of voters is being committed');
  }
  const voters = hostsOf(configuration, configuration.voters);
  const learners = hostsOf(configuration, configuration.learners);
  // An uncommitted configuration without learners is one that removed members.
  if (!committed)
    return waits(learners.size > 0 ? 'learner' : 'leave', 'the last membership change is being committed');
  const stray = [...learners].find(([, host]) => !target.includes(host) || context.isLow(host));
  if (stray !== undefined) return changes('leave', { type: 'removeLearner', replicaId: stray[0] });
  const present = new Set([...voters.values(), ...learners.values()]);
  const staying = [...voters].filter(([, host]) => target.includes(host)).map(([id]) => id);
  const missing = target.filter((nodeId) => !present.has(nodeId));
  const next = missing.find((nodeId) => !context.isLow(nodeId)) ?? missing[0];
  if (next !== undefined) {
    if (context.isLow(next)) return waits('learner', `${next} is low on disk space`);
    return changes('learner', { type: 'addLearner', host: next });
  }
  const behind = furthestBehind(view, [...learners.keys()], context);
  if (behind !== undefined) return behind;
  if (learners.size === 0 && staying.length === voters.size) return { type: 'done' };
  const wanted = [...staying, ...learners.keys()];
  if (wanted.length < voters.size && !mayShrink(view, wanted, context)) {
    return waits('voters', 'too few of the remaining replicas are responding and caught up');
  }
  return changes('voters', { type: 'changeVoters', voters: wanted });
}

/**
 * A joint configuration commits nothing without a majority of the new voters, and cannot be rolled back.
 *
 * Safety: a remaining voter that is not live may have lost its disk, so no available copy is given up meanwhile. A copy
 * counts even if it lags, or if a leader that was just elected has not heard from it yet.
 */
function mayShrink(view: GroupView, wanted: readonly ReplicaId[], context: StepContext): boolean {
  const voters = [...hostsOf(view.configuration, view.configuration.voters)];
  const progressOf = (id: ReplicaId) => view.progress.find(({ replicaId }) => replicaId === id);
  const isLive = ([id, host]: readonly [ReplicaId, NodeId]): boolean => {
    const known = progressOf(id);
    const isNear = known?.recentlyActive === true && view.lastIndex - known.matchIndex <= context.promotionLagMax;
    return id === view.leader || (isNear && context.isUp(host));
  };
  const isAvailable = ([id, host]: readonly [ReplicaId, NodeId]): boolean =>
    id === view.leader || (context.isUp(host) && (context.isPurge !== true || progressOf(id)?.recentlyActive === true));
  const live = [...hostsOf(view.configuration, wanted)].filter(isLive).length;
  const losesCopy = voters.some((voter) => !wanted.includes(voter[0]) && isAvailable(voter));
  return 2 * live > wanted.length && (live === wanted.length || !losesCopy);
}

/** The transferee for a leader that the move removes. Undefined if the leader stays, or no active voter does. */
export function transfereeOf(
  { configuration, leader, progress }: GroupView,
  target: readonly NodeId[],
  preferred?: ReadonlySet<NodeId>,
  unfit?: ReadonlySet<NodeId>,
): NodeId | undefined {
  const { hosts, voters } = configuration;
  const hostOf = (id: ReplicaId): NodeId => (hosts.get(id) ?? '') as NodeId;
  if (target.includes(hostOf(leader))) return undefined;
  const staying = progress.filter(({ replicaId }) => voters.includes(replicaId) && target.includes(hostOf(replicaId)));
  const active = staying.filter(({ recentlyActive }) => recentlyActive);
  const candidates = active.map(({ replicaId, matchIndex }) => ({ nodeId: hostOf(replicaId), matchIndex }));
  const fit = candidates.filter(({ nodeId }) => unfit?.has(nodeId) !== true);
  return chooseTransferee(fit.length > 0 ? fit : candidates, preferred);
}

function hostsOf({ hosts }: Configuration, ids: readonly ReplicaId[]): ReadonlyMap<ReplicaId, NodeId> {
  return new Map(ids.map((id) => [id, (hosts.get(id) ?? '') as NodeId]));
}

/** A `wait` step for the learner that lags most among those not ready to vote. Undefined if all are ready. */
function furthestBehind(
  { progress, lastIndex }: GroupView,
  learners: readonly ReplicaId[],
  { promotionLagMax }: StepContext,
): NextStep | undefined {
  let worst: NextStep | undefined;
  let worstLag = -1;
  for (const id of learners) {
    const known = progress.find(({ replicaId }) => replicaId === id);
    const matchIndex = known?.matchIndex ?? 0;
    const lag = lastIndex - matchIndex;
    const isNear = lag <= promotionLagMax && (known?.lagBytes ?? 0) <= promotionLagBytesMax;
    const isFit = known?.state === 'replicate' && isNear && known.recentlyActive;
    if (isFit || lag <= worstLag) continue;
    worstLag = lag;
    const why =
      known?.recentlyActive === true
        ? (known.snapshotFailure ??
          `the new replica ${known.state === 'snapshot' ? 'is receiving a snapshot' : `is ${lag} entries behind`}`)
        : 'the new replica is not responding';
    const ofLog = lastIndex === 0 ? 1 : matchIndex / lastIndex;
    worst = { type: 'wait', step: 'catch_up', why, lag, progress: known?.snapshot ? shareSent(known.snapshot) : ofLog };
  }
  return worst;
}

/** The total is an estimate, which the transfer can exceed. */
function shareSent({ sentBytes, totalBytes }: Pick<SnapshotProgress, 'sentBytes' | 'totalBytes'>): number {
  return Math.min(0.99, sentBytes / Math.max(1, totalBytes));
}

function changes(step: MoveStep, change: ConfigurationChange): NextStep {
  return { type: 'change', step, change };
}

function waits(step: MoveStep, why: string): NextStep {
  return { type: 'wait', step, why, lag: 0, progress: 1 };
}
