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
import { preferredNodes } from './leader-zones.ts';
import { nextStep, transfereeOf, type NextStep } from './move.ts';
import { replicasOf, type MoveRecord, type PartitionRecord, type Revised } from '../map/records.ts';
import type { MetadataState } from './state.ts';
import type { MetadataWriter, RecordChange } from './writer.ts';

export interface MovesPorts {
  readonly map: PartitionMap;
  readonly state: MetadataState;
  readonly writer: MetadataWriter;
  readonly members: GroupMembers;
  readonly transfers: LeaderTransfers;
  readonly clock: Clock;
  readonly limits: Pick<PlacementConfig, 'stepTimeoutMs' | 'leaderZones'> & Pick<RaftConfig, 'promotionLagMax'>;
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

export class Moves {
  readonly #ports: MovesPorts;
  /** The progress of each move as of its last step. */
  readonly #progress = new Map<PartitionId, MoveProgress>();

  constructor(ports: MovesPorts) {
    this.#ports = ports;
  }

  async step(): Promise<void> {
    const { moves } = this.#ports.state;
    for (const id of this.#progress.keys()) if (!moves.has(id)) this.#progress.delete(id);
    await Promise.all([...moves].map(([id, move]) => this.#stepOf(id, move)));
  }

  status(): readonly OperationStatus[] {
    const { map, state } = this.#ports;
    return [...state.moves.values()].map(({ record }) => {
      const seen = this.#progress.get(record.partition);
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

  async #stepOf(id: PartitionId, move: Revised<MoveRecord>): Promise<void> {
    const { state, writer, members, limits, clock, isLow, isUp } = this.#ports;
    const { target } = move.record;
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
    if (isUnanswered(view)) return this.#setProgress(id, waiting('waiting', 'no leader of the partition responds'));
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
    const last = this.#progress.get(id);
    // A preferred node that cannot take over must not block the move.
    const hasFailed = last?.step === step && last.blockedBy !== undefined;
    const preferred = hasFailed ? undefined : preferredNodes(map, limits.leaderZones);
    // A removed leader steps down only after the change, leaving the group briefly leaderless. Transfer first.
    const transferee = change.type === 'changeVoters' ? transfereeOf(view, target, preferred) : undefined;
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
    this.#progress.set(id, { step, progress, lag, blockedBy: seen.blockedBy ?? seen.why });
  }
}

function waiting(step: MoveStep, blockedBy: string | undefined): MoveProgress {
  return { step, progress: step === 'voters' || step === 'leave' ? 1 : 0, lag: 0, blockedBy };
}
