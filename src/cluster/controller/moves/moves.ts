/**
 * Executes the recorded moves. Each step is computed from the group's current state (`move.ts`). When the group has its
 * target members, one transaction updates the directory and deletes the move.
 *
 * Safety: a membership change applies only to the configuration that was read. Between the read and the request, this
 * node confirms that it leads the metadata group and that the move's record is unchanged. So a deposed controller
 * cannot undo a later change. A delayed request can still apply after its move was given up, if the configuration has
 * not changed since. The directory then differs from the group: see `../members/unlisted-learners.ts`.
 */
import type { Logger } from '../../../base/logger.ts';
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import type { GroupMembers, GroupView } from '../../admin/group-members.ts';
import { isUnanswered } from '../../routing/leader-calls.ts';
import type { LeaderTransfers } from '../../admin/leader-transfer.ts';
import type { MoveStep, OperationStatus } from '../../admin/change-types.ts';
import { BackgroundSteps } from '../background-steps.ts';
import type { LeaderFitness } from '../../fitness/leader-fitness.ts';
import { preferredNodes } from '../leaders/leader-zones.ts';
import { nextStep, transfereeOf, type NextStep } from './move.ts';
import { MoveTracker, type MoveProgress, type MoveTrackerPorts, type TrackedMove } from './move-tracker.ts';
import { replicasOf, type MoveRecord, type PartitionRecord, type Revised } from '../../map/records.ts';
import type { MetadataWriter, RecordChange } from '../../metadata/writer.ts';

export interface MovesPorts extends MoveTrackerPorts {
  readonly writer: MetadataWriter;
  readonly members: GroupMembers;
  readonly fitness: Pick<LeaderFitness, 'unfit'>;
  readonly transfers: LeaderTransfers;
  /** Resolves with whether this node leads the metadata group, confirmed after the call. */
  readonly confirm: () => Promise<boolean>;
  readonly logger: Logger;
}

export class Moves {
  readonly tracker: MoveTracker;
  readonly #ports: MovesPorts;
  readonly #steps = new BackgroundSteps<PartitionId>();

  constructor(ports: MovesPorts) {
    this.#ports = ports;
    this.tracker = new MoveTracker(ports);
  }

  /** Starts a step of each move whose last one has ended, and resolves when those have. Stalled moves step less often. */
  async step(): Promise<void> {
    const { clock, limits } = this.#ports;
    const steps = this.tracker.refresh().map(async ([move, tracked]) => {
      if (tracked.stallDetector.isStalled && clock.monotonicMs() < tracked.steppedAt + limits.idleStepMs) return;
      tracked.steppedAt = clock.monotonicMs();
      await this.#steps.run(move.record.partition, () => this.#stepOf(move, tracked));
    });
    await Promise.all(steps);
  }

  status(): readonly OperationStatus[] {
    return this.tracker.status();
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
    this.tracker.observe(move, tracked, isUnanswered(view) ? undefined : view);
    if (isUnanswered(view)) return this.#setProgress(id, waiting('waiting', 'no leader of the partition responds'));
    const next = nextStep(view, target, { ...limits, isLow, isUp, isPurge: move.record.reason === 'purge' });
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
    const last = this.tracker.of(id)?.progress;
    // A preferred node that cannot take over must not block the move.
    const hasFailed = last?.step === step && last.blockedBy !== undefined;
    const preferred = hasFailed ? undefined : preferredNodes(map, limits.leaderZones);
    const unfit = hasFailed ? undefined : this.#ports.fitness.unfit;
    // A removed leader steps down only after the change, leaving the group briefly leaderless. Transfer first.
    const transferee = change.type === 'changeVoters' ? transfereeOf(view, target, preferred, unfit) : undefined;
    if (transferee !== undefined) {
      // The transfer would block writes until it times out, at every step.
      const known = view.progress.find(({ replicaId }) => view.configuration.hosts.get(replicaId) === transferee);
      if (known?.state === 'snapshot')
        return this.#setProgress(id, waiting(step, `${transferee} needs a snapshot before it can lead`));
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
    const { voters, hosts, generation } = view.configuration;
    const replicas = replicasOf(voters, hosts);
    const known = state.partitions.get(id);
    const record: PartitionRecord = {
      id,
      epoch: (known?.record.epoch ?? map.partition(id)?.epoch ?? 0) + 1,
      // A restore may have recorded a generation that the view does not show yet.
      incarnation: Math.max(generation, known?.record.incarnation ?? 1),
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
    const tracked = this.tracker.of(id);
    if (tracked !== undefined) tracked.progress = { step, progress, lag, blockedBy: seen.blockedBy ?? seen.why };
  }
}

function waiting(step: MoveStep, blockedBy: string | undefined): MoveProgress {
  return { step, progress: step === 'voters' || step === 'leave' ? 1 : 0, lag: 0, blockedBy };
}
