/**
 * The controller's part in splits. It records a child, which starts its replicas, and later copies the split's phase from
 * the parent's log into the directory. The parent's leader does the rest (`../split/`), with or without a controller.
 */
import type { Clock } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import { partitionsMax } from '../../base/replication.ts';
import type { Config } from '../../config/config.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { ReplicaId } from '../../core/raft/types.ts';
import type { ChangeOptions, ClusterChangeOutcome, SplitOperation } from '../admin/change-types.ts';
import type { NodeStats } from '../admin/node-stats.ts';
import { partitionStatuses, type StatusReports } from '../admin/status.ts';
import type { PartitionDescriptor } from '../map/descriptors.ts';
import type { LiveMap } from '../map/live-map.ts';
import { moveKey, nodeKey, partitionKey, type Revised } from '../map/records.ts';
import { splitPhases, type SplitRecord } from '../map/split-records.ts';
import { isUnanswered } from '../routing/leader-calls.ts';
import type { SplitHost, SplitStatus } from '../split/split-host.ts';
import { notWritten, withSplits } from './outcomes.ts';
import type { Cluster } from './placements.ts';
import { nextPartitionId, partitionCount } from './split-plan.ts';
import type { MetadataState } from './state.ts';
import type { Guard, MetadataWriter, RecordChange } from './writer.ts';

export interface SplitsPorts {
  readonly map: LiveMap;
  readonly state: MetadataState;
  readonly writer: MetadataWriter;
  readonly splitHost: Pick<SplitHost, 'status'>;
  readonly reports: () => Promise<StatusReports>;
  readonly stats: () => Promise<readonly NodeStats[]>;
  readonly config: Pick<Config, 'storage'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** What the nodes report about the partitions and their disks. */
export interface SplitSurvey {
  /** With the current sizes. */
  readonly cluster: Cluster;
  readonly leaderOf: (partition: PartitionId) => NodeId | undefined;
  /** Names a node of the partition that lacks the disk space for a second copy of half of it. */
  readonly shortage: (partition: PartitionDescriptor) => string | undefined;
}

export class Splits {
  readonly #ports: SplitsPorts;
  /** By child, as of the last step. */
  readonly #progress = new Map<PartitionId, Omit<SplitStatus, 'phase'>>();

  constructor(ports: SplitsPorts) {
    this.#ports = ports;
  }

  get areInFlight(): boolean {
    return this.#unfinished().length > 0;
  }

  /** A copy starts again whenever its parent's leader changes. */
  get isCopying(): boolean {
    return this.#unfinished().some(({ record }) => record.phase === 'copy');
  }

  status(): readonly SplitOperation[] {
    return this.#unfinished().map(({ record: { parent: partition, child, phase, sinceMs } }) => {
      const { progress = 0, blockedBy = null } = this.#progress.get(child) ?? {};
      const step = phase === 'copy' ? phase : 'prune';
      return { partition, child, step, progress, sinceMs, blockedBy: blockedBy ?? undefined };
    });
  }

  /** Gives the upper half of the partition's range to a new partition on the same nodes. */
  async begin(id: PartitionId, cluster: Cluster, { dryRun, deadlineAt }: ChangeOptions): Promise<ClusterChangeOutcome> {
    const { map, writer, logger } = this.#ports;
    const survey = await this.survey(cluster);
    // Safety: the checks, the record and its guards are taken in one synchronous step.
    const parent = map.partitions.find((partition) => partition.id === id);
    if (parent === undefined) return { type: 'not_found', detail: `There is no data partition ${id} in this cluster.` };
    if (partitionCount(cluster) >= partitionsMax) {
      return { type: 'refused', detail: `a cluster can have at most ${partitionsMax} partitions` };
    }
    if (parent.from === parent.to) return { type: 'refused', detail: `partition ${id} has only one hash` };
    const obstacle = this.obstacle(parent, cluster) ?? survey.shortage(parent);
    if (obstacle !== undefined) return { type: 'refused', detail: obstacle, mayPass: true };
    const record = this.#recordFor(parent, survey.leaderOf(id));
    const planned = withSplits([
      { partition: id, child: record.child, bytes: Math.round(survey.cluster.bytesOf(id) / 2) },
    ]);
    if (dryRun) return planned;
    const put = { type: 'put', record: { type: 'split', record }, revision: 0 } as const;
    if ((await writer.write([put], deadlineAt, this.#guardsOf(parent))) !== 'written') return notWritten;
    logger.info({ partition: id, child: record.child }, 'starting a split');
    return planned;
  }

  async step(deadlineAt: number): Promise<void> {
    await Promise.all(this.#unfinished().map((split) => this.#stepOf(split, deadlineAt)));
  }

  /** Why the partition cannot be split now, as far as the directory shows. */
  obstacle({ id, replicas }: PartitionDescriptor, { map, moves, isUp, isLow }: Cluster): string | undefined {
    const isSplitting = this.#unfinished().some(({ record }) => record.parent === id || record.child === id);
    if (isSplitting) return `partition ${id} is taking part in another split`;
    if (moves.has(id)) return `a replica of partition ${id} is being moved`;
    const isMember = (nodeId: NodeId): boolean =>
      map.nodes.some((node) => node.nodeId === nodeId && node.standing === 'up');
    for (const { nodeId } of replicas) {
      if (!isMember(nodeId) || !isUp(nodeId)) return `${nodeId} holds partition ${id}, and is not up`;
      if (isLow(nodeId)) return `${nodeId} holds partition ${id}, and is low on disk space`;
    }
    return undefined;
  }

  async withSizes(cluster: Cluster): Promise<Cluster & Pick<SplitSurvey, 'leaderOf'>> {
    const reports = await this.#ports.reports();
    const statuses = new Map(partitionStatuses(this.#ports.map, reports).map((status) => [status.id, status]));
    return {
      ...cluster,
      bytesOf: (id) => statuses.get(id)?.bytes ?? 0,
      leaderOf: (id) => statuses.get(id)?.leader ?? undefined,
    };
  }

  async survey(cluster: Cluster): Promise<SplitSurvey> {
    const { stats, config } = this.#ports;
    const [sized, nodes] = await Promise.all([this.withSizes(cluster), stats()]);
    const shortage = ({ id, replicas }: PartitionDescriptor): string | undefined => {
      const neededBytes = sized.bytesOf(id) / 2 + config.storage.diskFreeBytesMin;
      for (const { nodeId } of replicas) {
        const freeBytes = nodes.find((node) => node.id === nodeId)?.figures?.disk?.freeBytes ?? Infinity;
        if (freeBytes >= neededBytes) continue;
        const [free, needed] = [freeBytes, neededBytes].map((bytes) => Math.ceil(bytes / 2 ** 20));
        return `${nodeId} has ${free} MiB of free disk space, and needs ${needed} MiB to split partition ${id}`;
      }
      return undefined;
    };
    return { cluster: sized, leaderOf: sized.leaderOf, shortage };
  }

  async #stepOf({ record, revision }: Revised<SplitRecord>, deadlineAt: number): Promise<void> {
    const { splitHost, state, writer, clock } = this.#ports;
    const status = await splitHost.status(record, deadlineAt);
    const unanswered = { progress: 0, blockedBy: 'no leader of the partition responds' };
    this.#progress.set(record.child, isUnanswered(status) ? unanswered : status);
    if (isUnanswered(status) || splitPhases.indexOf(status.phase) <= splitPhases.indexOf(record.phase)) return;
    const advanced = { type: 'split', record: { ...record, phase: status.phase } } as const;
    const changes: RecordChange[] = [{ type: 'put', record: advanced, revision }];
    if (status.phase === 'done') this.#progress.delete(record.child);
    // The child is on its parent's nodes, whose share of the replicas has grown.
    if (status.phase === 'done' && state.balance === undefined) {
      const balance = { type: 'balance', record: { sinceMs: Math.floor(clock.wallMs()) } } as const;
      changes.push({ type: 'put', record: balance, revision: 0 });
    }
    await writer.write(changes, deadlineAt);
  }

  #unfinished(): readonly Revised<SplitRecord>[] {
    return [...this.#ports.state.splits.values()].filter(({ record }) => record.phase !== 'done');
  }

  /** The child is led where the parent is, so that its rows cross the network only to its followers. */
  #recordFor(parent: PartitionDescriptor, leader: NodeId | undefined): SplitRecord {
    const { id, from, to, incarnation, replicas, preferredLeader } = parent;
    return {
      child: nextPartitionId(this.#ports),
      parent: id,
      from: from + Math.ceil((to - from + 1) / 2),
      to,
      incarnation,
      replicas: replicas.map(({ nodeId }, at) => ({ replicaId: (at + 1) as ReplicaId, nodeId })),
      preferredLeader: replicas.find(({ nodeId }) => nodeId === leader)?.nodeId ?? preferredLeader,
      phase: 'copy',
      sinceMs: Math.floor(this.#ports.clock.wallMs()),
    };
  }

  /** Safety: a node that is rejoining or leaving was cleared of all groups that existed, and must not get a new one. */
  #guardsOf({ id, replicas }: PartitionDescriptor): readonly Guard[] {
    const { nodes, partitions } = this.#ports.state;
    return [
      { key: moveKey(id), revision: 0 },
      { key: partitionKey(id), revision: partitions.get(id)?.revision ?? 0 },
      ...replicas.map(({ nodeId }) => ({ key: nodeKey(nodeId), revision: nodes.get(nodeId)?.revision ?? 0 })),
    ];
  }
}
