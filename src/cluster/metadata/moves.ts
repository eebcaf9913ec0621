/**
 * Executes the recorded moves. Each step is computed from the group's current state (`move.ts`). When the group has its
 * target members, one transaction updates the directory and deletes the move.
 *
 * Safety: a step applies only to the configuration that was read, and this node confirms its leadership of the metadata
 * group between the read and the change. So if this controller is deposed, its successor either would have taken the
 * same step, or sees it before it finishes the move.
 */
import type { Logger } from '../../base/logger.ts';
import type { PlacementConfig, RaftConfig } from '../../config/config.ts';
import type { Clock } from '../../base/clock.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { GroupMembers, GroupView } from '../admin/group-members.ts';
import { isUnanswered } from '../routing/leader-calls.ts';
import type { LeaderTransfers } from '../admin/leader-transfer.ts';
import type { PartitionMap } from '../map/partition-map.ts';
import type { MoveStep, OperationStatus } from '../admin/change-types.ts';
import { BackgroundSteps } from './background-steps.ts';
import { Headway, type Marks } from './headway.ts';
import type { LeaderFitness } from './leader-fitness.ts';
import { preferredNodes } from './leader-zones.ts';
import { nextStep, transfereeOf, type NextStep } from './move.ts';
import { awaitsSnapshot, learnersOf, marksOf, obstacleOf, type MoveObstacle } from './move-progress.ts';
import { noLeader } from './obstacles.ts';
import { replicasOf, type MoveRecord, type PartitionRecord, type Revised } from '../map/records.ts';
import type { MetadataState } from './state.ts';
import type { MetadataWriter, RecordChange } from './writer.ts';

export interface MovesPorts {
  readonly map: PartitionMap;
  readonly state: MetadataState;
  readonly writer: MetadataWriter;
  readonly members: GroupMembers;
  readonly fitness: Pick<LeaderFitness, 'unfit'>;
  readonly transfers: LeaderTransfers;
  readonly clock: Clock;
  readonly limits: Pick<PlacementConfig, 'stepTimeoutMs' | 'idleStepMs' | 'leaderZones' | 'moveBytesPerSecondMax'> &
    Pick<RaftConfig, 'promotionLagMax'>;
  /** Resolves with whether this node leads the metadata group, confirmed after the call. */
  readonly confirm: () => Promise<boolean>;
  readonly isLow: (nodeId: NodeId) => boolean;
  readonly isUp: (nodeId: NodeId) => boolean;
  readonly logger: Logger;
}

interface MoveProgress {
  readonly step: MoveStep;
  readonly progress: number;
  readonly lag: number;
  readonly blockedBy: string | undefined;
}

/** What this controller has seen of a move. It outlasts a redirect, so that changing plans do not look like progress. */
interface TrackedMove {
  /** The partition's epoch, which the end of the move raises. */
  readonly epoch: number | undefined;
  /** On the monotonic clock, like `steppedAt`. */
  readonly startedAt: number;
  readonly headway: Headway;
  steppedAt: number;
  /** As of the last step. */
  progress?: MoveProgress;
  /** The last view that a leader gave, and the revision of the move at that time. */
  seen?: { readonly view: GroupView; readonly revision: number };
  isLeaderless?: boolean;
}

export interface StalledMove {
  readonly record: MoveRecord;
  readonly obstacle: MoveObstacle;
  readonly idleMs: number;
  /** A leader of an earlier release is sending a snapshot, and does not report how far it has come. */
  readonly mayBeCopying: boolean;
}

/** A snapshot whose bytes are not reported is taken to advance for this multiple of its time at the full move rate. */
const unreportedCopySlack = 4;

export class Moves {
  readonly #ports: MovesPorts;
  readonly #moves = new Map<PartitionId, TrackedMove>();
  readonly #steps = new BackgroundSteps<PartitionId>();

  constructor(ports: MovesPorts) {
    this.#ports = ports;
  }

  /** Starts a step of each move whose last one has ended, and resolves when those have. Stalled moves step less often. */
  async step(): Promise<void> {
    const { state, clock, limits } = this.#ports;
    for (const id of this.#moves.keys()) if (!state.moves.has(id)) this.#moves.delete(id);
    const steps = [...state.moves].map(async ([id, move]) => {
      const tracked = this.#tracked(id) ?? this.#track(id);
      if (tracked.headway.isStalled && clock.monotonicMs() < tracked.steppedAt + limits.idleStepMs) return;
      tracked.steppedAt = clock.monotonicMs();
      await this.#steps.run(id, () => this.#stepOf(move, tracked));
    });
    await Promise.all(steps);
  }

  /** Forgets what was seen of one move, which then has the full time to advance, or in a new term of all. */
  reset(id?: PartitionId): void {
    if (id === undefined) this.#moves.clear();
    else this.#moves.delete(id);
  }

  isStalled(id: PartitionId): boolean {
    return this.#ports.state.moves.has(id) && this.#tracked(id)?.headway.isStalled === true;
  }

  /** The moves in flight that are not stalled. Only these count against `placement.movesMax`. */
  advancing(): readonly MoveRecord[] {
    return [...this.#ports.state.moves].flatMap(([id, { record }]) => (this.isStalled(id) ? [] : [record]));
  }

  stalled(): readonly StalledMove[] {
    const { state, limits, isLow, isUp } = this.#ports;
    return [...state.moves].flatMap(([id, { record }]): StalledMove[] => {
      const { headway, seen, progress, isLeaderless } = this.#tracked(id) ?? {};
      if (headway?.isStalled !== true) return [];
      const { idleMs } = headway;
      if (seen === undefined || isLeaderless === true) {
        return [{ record, idleMs, obstacle: noLeader(this.#ports, id), mayBeCopying: false }];
      }
      const { view } = seen;
      const obstacle = obstacleOf(view, { ...record, blockedBy: progress?.blockedBy }, { ...limits, isLow, isUp });
      const mayBeCopying = view.reportsSnapshots !== true && learnersOf(view).some(awaitsSnapshot);
      return [{ record, idleMs, obstacle, mayBeCopying }];
    });
  }

  /**
   * The moving groups that have, or may get, a member on the node. A move that was redirected may have left one that
   * neither the directory nor its target lists, so a group counts until its committed members have been seen.
   */
  involving(nodeId: NodeId): readonly PartitionId[] {
    return [...this.#ports.state.moves].flatMap(([id, { record, revision }]) => {
      const seen = this.#tracked(id)?.seen;
      const isKnown = seen?.revision === revision && seen.view.committed;
      return isKnown && ![...record.target, ...seen.view.configuration.hosts.values()].includes(nodeId) ? [] : [id];
    });
  }

  status(): readonly OperationStatus[] {
    const { map, state } = this.#ports;
    return [...state.moves.values()].map(({ record }) => {
      const seen = this.#tracked(record.partition)?.progress;
      return {
        partition: record.partition,
        reason: record.reason,
        from: map.partition(record.partition)?.replicas.map(({ nodeId }) => nodeId) ?? [],
        to: record.target,
        step: seen?.step ?? 'waiting',
        progress: seen?.progress ?? 0,
        lag: seen?.lag ?? 0,
        sinceMs: record.sinceMs,
        blockedBy: seen?.blockedBy,
      };
    });
  }

  #tracked(id: PartitionId): TrackedMove | undefined {
    const tracked = this.#moves.get(id);
    return tracked?.epoch === this.#ports.map.partition(id)?.epoch ? tracked : undefined;
  }

  #track(id: PartitionId): TrackedMove {
    const { map, clock } = this.#ports;
    const now = clock.monotonicMs();
    const tracked = { epoch: map.partition(id)?.epoch, startedAt: now, steppedAt: now, headway: new Headway(clock) };
    this.#moves.set(id, tracked);
    return tracked;
  }

  /** A snapshot counts as advancing while it waits for its turn, and for a while if its leader reports no bytes. */
  #presumedMarks({ startedAt }: TrackedMove, view: GroupView): Marks {
    const { clock, limits } = this.#ports;
    const waiting = learnersOf(view).filter((learner) => awaitsSnapshot(learner) && !learner.snapshot?.sentBytes);
    if (waiting.length === 0) return {};
    const elapsedMs = clock.monotonicMs() - startedAt;
    if (view.reportsSnapshots !== true) {
      return { time: Math.min(elapsedMs, (1000 * unreportedCopySlack * view.bytes) / limits.moveBytesPerSecondMax) };
    }
    const ends = [view.configuration.hosts.get(view.leader), ...waiting.map(({ nodeId }) => nodeId)];
    const isQueued = [...this.#moves.values()].some(({ headway, seen }) => {
      if (seen === undefined || headway.isStalled) return false;
      const sender = seen.view.configuration.hosts.get(seen.view.leader);
      const receivers = learnersOf(seen.view).filter(({ snapshot }) => (snapshot?.sentBytes ?? 0) > 0);
      return receivers.some(({ nodeId }) => ends.includes(nodeId) || ends.includes(sender));
    });
    return isQueued ? { time: elapsedMs } : {};
  }

  async #stepOf(move: Revised<MoveRecord>, tracked: TrackedMove): Promise<void> {
    const { state, writer, members, limits, clock, isLow, isUp } = this.#ports;
    const { partition: id, target } = move.record;
    const deadlineAt = clock.monotonicMs() + limits.stepTimeoutMs;
    // The move was decided before the split was abandoned, and recorded afterwards.
    if (state.splits.get(id)?.record.phase === 'abandoned') {
      await writer.write(
        [{ type: 'delete', record: { type: 'move', record: move.record }, revision: move.revision }],
        deadlineAt,
      );
      return;
    }
    const view = await members.view(id, deadlineAt);
    tracked.isLeaderless = isUnanswered(view);
    if (isUnanswered(view)) return this.#setProgress(id, waiting('waiting', 'no leader of the partition responds'));
    tracked.seen = { view, revision: move.revision };
    tracked.headway.observe({ ...marksOf(view, target), ...this.#presumedMarks(tracked, view) });
    const next = nextStep(view, target, { ...limits, isLow, isUp });
    if (next.type === 'wait') return this.#setProgress(id, next);
    if (next.type === 'done') {
      this.#setProgress(id, { step: 'record', progress: 1, lag: 0, blockedBy: undefined });
      return this.#record(move, view, deadlineAt);
    }
    if (!(await this.#ports.confirm()) || state.moves.get(id)?.revision !== move.revision) return;
    return this.#change(id, next, { view, target, deadlineAt });
  }

  async #change(
    id: PartitionId,
    { step, change }: Extract<NextStep, { type: 'change' }>,
    {
      view,
      target,
      deadlineAt,
    }: { readonly view: GroupView; readonly target: readonly NodeId[]; readonly deadlineAt: number },
  ): Promise<void> {
    const { map, members, transfers, limits, logger } = this.#ports;
    const last = this.#tracked(id)?.progress;
    // A preferred node that cannot take over must not block the move.
    const hasFailed = last?.step === step && last.blockedBy !== undefined;
    const preferred = hasFailed ? undefined : preferredNodes(map, limits.leaderZones);
    const unfit = hasFailed ? undefined : this.#ports.fitness.unfit;
    // A removed leader steps down only after the change, leaving the group briefly leaderless. Transfer first.
    const transferee = change.type === 'changeVoters' ? transfereeOf(view, target, preferred, unfit) : undefined;
    if (transferee !== undefined) {
      const moved = await transfers.transfer({ partition: id, to: transferee, deadlineAt });
      return this.#setProgress(
        id,
        waiting(step, moved.type === 'done' ? undefined : `the leadership transfer to ${transferee} has not succeeded`),
      );
    }
    const changed = await members.change(id, { ifIndex: view.index, change, deadlineAt });
    if (isUnanswered(changed)) return this.#setProgress(id, waiting(step, 'no leader of the partition responds'));
    const blockedBy = changed.type === 'refused' ? changed.detail : undefined;
    logger.info({ partition: id, change: change.type, blockedBy }, 'replica move requested a membership change');
    this.#setProgress(id, waiting(step, blockedBy));
  }

  /** Records in the directory the membership that the group has committed. */
  async #record(move: Revised<MoveRecord>, view: GroupView, deadlineAt: number): Promise<void> {
    const { map, state, writer, logger } = this.#ports;
    const { partition: id } = move.record;
    const { voters, hosts, incarnation } = view.configuration;
    const replicas = replicasOf(voters, hosts);
    const known = state.partitions.get(id);
    const record: PartitionRecord = {
      id,
      epoch: (known?.record.epoch ?? map.partition(id)?.epoch ?? 0) + 1,
      // A restore may have recorded a generation that the view does not show yet.
      incarnation: Math.max(incarnation, known?.record.incarnation ?? 1),
      replicas,
      preferredLeader: (hosts.get(view.leader) ?? replicas[0]?.nodeId ?? '') as NodeId,
    };
    const changes: RecordChange[] = [
      { type: 'put', record: { type: 'partition', record }, revision: known?.revision ?? 0 },
      { type: 'delete', record: { type: 'move', record: move.record }, revision: move.revision },
    ];
    // A required move may leave replicas or leaders unbalanced.
    if (move.record.reason !== 'balance' && state.balance === undefined) changes.push(this.#wantBalance());
    const written = await writer.write(changes, deadlineAt);
    if (written === 'written') logger.info({ partition: id, nodes: move.record.target }, 'replica move finished');
  }

  #wantBalance(): RecordChange {
    const record = { sinceMs: Math.floor(this.#ports.clock.wallMs()) };
    return { type: 'put', record: { type: 'balance', record }, revision: 0 };
  }

  #setProgress(
    id: PartitionId,
    seen: Omit<MoveProgress, 'blockedBy'> & { readonly blockedBy?: string | undefined; readonly why?: string },
  ): void {
    const { step, progress, lag } = seen;
    const tracked = this.#tracked(id);
    if (tracked !== undefined) tracked.progress = { step, progress, lag, blockedBy: seen.blockedBy ?? seen.why };
  }
}

function waiting(step: MoveStep, blockedBy: string | undefined): MoveProgress {
  return { step, progress: step === 'voters' || step === 'leave' ? 1 : 0, lag: 0, blockedBy };
}
