/**
 * The controller's part in splits. It records a child, which starts its replicas, and later copies the split's phase from
 * the parent's log into the directory. The parent's leader does the rest (`../../split/`), with or without a controller.
 */
import type { Clock } from '../../../base/clock.ts';
import type { Logger } from '../../../base/logger.ts';
import { partitionsMax } from '../../../topology/replication.ts';
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import type { ReplicaId } from '../../../core/raft/types.ts';
import type { AbandonedSplit, ChangeOptions, ClusterChangeOutcome, SplitOperation } from '../../admin/change-types.ts';
import type { PartitionDescriptor } from '../../map/descriptors.ts';
import type { LiveMap } from '../../map/live-map.ts';
import { moveKey, nodeKey, partitionKey } from '../../map/records.ts';
import { partitioningKey, splitPhases, type SplitRecord } from '../../map/split-records.ts';
import { isUnanswered } from '../../routing/leader-calls.ts';
import type { SplitHost, SplitStatus } from '../../split/split-host.ts';
import { BackgroundSteps } from '../background-steps.ts';
import { StallDetector } from '../../admin/stall-detector.ts';
import { notWritten, withSplits } from '../outcomes.ts';
import type { PartitioningGoal } from './partitioning-goal.ts';
import type { Cluster } from '../moves/placements.ts';
import { nextPartitionId, partitionCount } from './split-plan.ts';
import type { SplitSurvey } from './split-survey.ts';
import type { MetadataState } from '../../metadata/state.ts';
import type { RevisionGuard, MetadataWriter, RecordChange } from '../../metadata/writer.ts';

export interface SplitsPorts {
  readonly map: LiveMap;
  readonly state: MetadataState;
  readonly writer: MetadataWriter;
  readonly goal: PartitioningGoal;
  readonly splitHost: Pick<SplitHost, 'status' | 'cancel'>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly onFailure: (error: unknown) => void;
}

interface TrackedSplit extends SplitStatus {
  readonly stallDetector: StallDetector;
}

/** How long the status lists an abandoned split. */
const abandonedListedMs = 60 * 60_000;

export class Splits {
  readonly #ports: SplitsPorts;
  /** By child, as of the last step. */
  readonly #progress = new Map<PartitionId, TrackedSplit>();
  /** By child. */
  readonly #steps = new BackgroundSteps<PartitionId>();

  constructor(ports: SplitsPorts) {
    this.#ports = ports;
  }

  get areInFlight(): boolean {
    return this.unfinished().length > 0;
  }

  unfinished(): readonly SplitRecord[] {
    const records = [...this.#ports.state.splits.values()].map(({ record }) => record);
    return records.filter(({ phase }) => phase === 'copy' || phase === 'prune');
  }

  /** The unfinished splits that are not stalled. */
  advancing(): readonly SplitRecord[] {
    return this.unfinished().filter(({ child }) => this.#progress.get(child)?.stallDetector.isStalled !== true);
  }

  /** Whether the partition takes part in a split that has come no further for long. */
  isStalled(id: PartitionId): boolean {
    const split = this.of(id);
    return split !== undefined && this.#progress.get(split.child)?.stallDetector.isStalled === true;
  }

  /** The unfinished split in which the partition takes part. */
  of(id: PartitionId): SplitRecord | undefined {
    return this.unfinished().find(({ parent, child }) => parent === id || child === id);
  }

  status(): readonly SplitOperation[] {
    return this.unfinished().map(({ parent: partition, child, phase, sinceMs }) => {
      const { progress = 0, blockedBy = null, slowsWrites = false } = this.#progress.get(child) ?? {};
      const step = phase === 'copy' ? phase : 'prune';
      return {
        partition,
        child,
        step,
        progress,
        sinceMs,
        blockedBy: blockedBy ?? undefined,
        ...(slowsWrites && { slowsWrites }),
      };
    });
  }

  recentlyAbandoned(): readonly AbandonedSplit[] {
    const { map, clock } = this.#ports;
    return map.abandoned
      .map(({ parent: partition, child, cause = 'cancelled', abandonedAtMs: atMs = 0 }) => ({
        partition,
        child,
        cause,
        atMs,
      }))
      .filter(({ atMs }) => clock.wallMs() - atMs < abandonedListedMs);
  }

  /** Gives the upper half of the partition's range to a new partition on the same nodes. That ends a pause. */
  async begin(
    id: PartitionId,
    cluster: Cluster,
    survey: SplitSurvey,
    { dryRun, deadlineAt }: ChangeOptions,
  ): Promise<ClusterChangeOutcome> {
    const { map, goal, writer, logger } = this.#ports;
    // Safety: the checks, the record and its guards are taken in one synchronous step.
    const parent = map.partitions.find((partition) => partition.id === id);
    if (parent === undefined) return { type: 'not_found', detail: `There is no data partition ${id} in this cluster.` };
    if (partitionCount(cluster) >= partitionsMax) {
      return { type: 'refused', detail: `a cluster can have at most ${partitionsMax} partitions` };
    }
    if (parent.from === parent.to) return { type: 'refused', detail: `partition ${id} has only one hash` };
    const blockReason = this.blockReason(parent, cluster) ?? survey.shortage(parent, 'now');
    if (blockReason !== undefined) return { type: 'refused', detail: blockReason, mayPass: true };
    const record = this.#recordFor(parent, survey.leaderOf(id));
    const planned = withSplits([{ partition: id, child: record.child, bytes: Math.round(survey.bytesOf(id) / 2) }]);
    if (dryRun) return planned;
    const put = { type: 'put', record: { type: 'split', record }, revision: 0 } as const;
    const changes = goal.record.pause === undefined ? [put] : [put, goal.change({ pause: undefined })];
    if ((await writer.write(changes, deadlineAt, this.#guardsOf(parent))) !== 'written') return notWritten;
    logger.info({ partition: id, child: record.child }, 'starting a split');
    return planned;
  }

  /**
   * Asks the parent to abandon the split. Returns it with its phase afterwards, which is `copy` if that is unknown.
   *
   * The request is not stored. If the parent's leader dies, the call goes to the next one, which may first commit
   * `narrow`, even if no other follower had received it. The operator is then told that it is too late. After an
   * unknown outcome, the operator must check and cancel again.
   */
  async cancel(record: SplitRecord, deadlineAt: number): Promise<SplitRecord> {
    if (record.phase !== 'copy') return record;
    const status = await this.#ports.splitHost.cancel(record, deadlineAt);
    if (isUnanswered(status)) return record;
    await this.#recordPhase(record.child, status, deadlineAt);
    return { ...record, phase: status.phase };
  }

  /** It does not wait for the parents, so that one without a leader slows no other work of the controller. */
  step(deadlineAt: number): void {
    for (const child of this.#progress.keys()) if (this.of(child)?.child !== child) this.#progress.delete(child);
    for (const record of this.unfinished()) {
      this.#steps.run(record.child, () => this.#stepOf(record, deadlineAt)).catch(this.#ports.onFailure);
    }
  }

  /** Why the partition cannot be split now, as far as the directory shows. */
  blockReason({ id, replicas }: PartitionDescriptor, { map, moves, isUp, isLow }: Cluster): string | undefined {
    if (this.of(id) !== undefined) return `partition ${id} is taking part in another split`;
    if (moves.has(id)) return `a replica of partition ${id} is being moved`;
    const isMember = (nodeId: NodeId): boolean =>
      map.nodes.some((node) => node.nodeId === nodeId && node.standing === 'up');
    for (const { nodeId } of replicas) {
      if (isUp(nodeId) && map.node(nodeId)?.standing === 'draining')
        return `${nodeId} holds partition ${id}, and is draining`;
      if (!isMember(nodeId) || !isUp(nodeId)) return `${nodeId} holds partition ${id}, and is not up`;
      if (isLow(nodeId)) return `${nodeId} holds partition ${id}, and is low on disk space`;
    }
    return undefined;
  }

  async #stepOf(record: SplitRecord, deadlineAt: number): Promise<void> {
    const { splitHost, clock } = this.#ports;
    const response = await splitHost.status(record, deadlineAt);
    const unanswered = { phase: record.phase, progress: 0, blockedBy: 'no leader of the partition responds' };
    const status = isUnanswered(response) ? unanswered : response;
    const stallDetector = this.#progress.get(record.child)?.stallDetector ?? new StallDetector(clock);
    stallDetector.observe({ [status.phase]: status.progress });
    this.#progress.set(record.child, { ...status, stallDetector });
    await this.#recordPhase(record.child, status, deadlineAt);
  }

  /** If the write is lost, a later step repeats it. */
  async #recordPhase(
    child: PartitionId,
    { phase, cause = 'cancelled' }: SplitStatus,
    deadlineAt: number,
  ): Promise<void> {
    const { state, goal, writer, clock } = this.#ports;
    const known = state.splits.get(child);
    if (known === undefined || splitPhases.indexOf(phase) <= splitPhases.indexOf(known.record.phase)) return;
    const nowMs = Math.floor(clock.wallMs());
    const record = { ...known.record, phase, ...(phase === 'abandoned' && { cause, abandonedAtMs: nowMs }) };
    const changes: RecordChange[] = [{ type: 'put', record: { type: 'split', record }, revision: known.revision }];
    // The child is on its parent's nodes, whose share of the replicas has grown.
    if (phase === 'done' && state.balance === undefined) {
      changes.push({ type: 'put', record: { type: 'balance', record: { sinceMs: nowMs } }, revision: 0 });
    }
    if (phase === 'abandoned') {
      const move = state.moves.get(child);
      if (move)
        changes.push({ type: 'delete', record: { type: 'move', record: move.record }, revision: move.revision });
      // A cancel has recorded its pause beforehand.
      if (cause === 'disk') changes.push(goal.change({ pause: goal.pauseFromNow(cause) }));
    }
    await writer.write(changes, deadlineAt);
  }

  /** The child is led where the parent is, so that its rows cross the network only to its followers. */
  #recordFor(parent: PartitionDescriptor, leader: NodeId | undefined): SplitRecord {
    const { id, from, to, generation, replicas, preferredLeader } = parent;
    return {
      child: nextPartitionId(this.#ports),
      parent: id,
      from: from + Math.ceil((to - from + 1) / 2),
      to,
      incarnation: generation,
      replicas: replicas.map(({ nodeId }, at) => ({ replicaId: (at + 1) as ReplicaId, nodeId })),
      preferredLeader: replicas.find(({ nodeId }) => nodeId === leader)?.nodeId ?? preferredLeader,
      phase: 'copy',
      sinceMs: Math.floor(this.#ports.clock.wallMs()),
    };
  }

  /** Safety: a node that is rejoining or leaving was cleared of all groups that existed, and must not get a new one. */
  #guardsOf({ id, replicas }: PartitionDescriptor): readonly RevisionGuard[] {
    const { nodes, partitions, partitioning } = this.#ports.state;
    return [
      // No split slips in after a cancel, or after `auto` was switched off.
      { key: partitioningKey, revision: partitioning?.revision ?? 0 },
      { key: moveKey(id), revision: 0 },
      { key: partitionKey(id), revision: partitions.get(id)?.revision ?? 0 },
      ...replicas.map(({ nodeId }) => ({ key: nodeKey(nodeId), revision: nodes.get(nodeId)?.revision ?? 0 })),
    ];
  }
}
