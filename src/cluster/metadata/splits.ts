/**
 * The controller's part in splits. It records a child, which starts its replicas, and later copies the split's phase from
 * the parent's log into the directory. The parent's leader does the rest (`../split/`), with or without a controller.
 */
import type { Clock } from '../../base/clock.ts';
import { splitsLevel } from '../../base/feature-levels.ts';
import type { Logger } from '../../base/logger.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { ReplicaId } from '../../core/raft/types.ts';
import type { ChangeOptions, ClusterChangeOutcome } from '../admin/change-types.ts';
import type { NodeLevels } from '../features/node-levels.ts';
import type { PartitionDescriptor } from '../map/descriptors.ts';
import type { LiveMap } from '../map/live-map.ts';
import { allGroups } from '../map/partition-map.ts';
import { moveKey, nodeKey, partitionKey, type Revised } from '../map/records.ts';
import { splitPhases, type SplitRecord } from '../map/split-records.ts';
import { isUnanswered } from '../routing/leader-calls.ts';
import type { SplitHost } from '../split/split-host.ts';
import { notWritten, withoutMoves } from './outcomes.ts';
import type { Cluster } from './placements.ts';
import type { MetadataState } from './state.ts';
import type { Guard, MetadataWriter, RecordChange } from './writer.ts';

export interface SplitsPorts {
  readonly map: LiveMap;
  readonly state: MetadataState;
  readonly writer: MetadataWriter;
  readonly splitHost: Pick<SplitHost, 'status'>;
  readonly levels: Pick<NodeLevels, 'active'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** As many as a cluster can be bootstrapped with. Marks and cursors are sized for them. */
const partitionsMax = 4096;

export class Splits {
  readonly #ports: SplitsPorts;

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

  /** Gives the upper half of the partition's range to a new partition on the same nodes. */
  async begin(id: PartitionId, cluster: Cluster, { dryRun, deadlineAt }: ChangeOptions): Promise<ClusterChangeOutcome> {
    const { map, writer, levels, logger } = this.#ports;
    if (levels.active() < splitsLevel) return { type: 'refused', detail: `a split needs feature level ${splitsLevel}` };
    const parent = map.partitions.find((partition) => partition.id === id);
    if (parent === undefined) return { type: 'not_found', detail: `There is no partition ${id} in this cluster.` };
    if (parent.from === parent.to || allGroups(map).length > partitionsMax) {
      return { type: 'refused', detail: `partition ${id} cannot be split further` };
    }
    const obstacle = this.#obstacle(parent, cluster);
    if (obstacle !== undefined) return { type: 'refused', detail: obstacle, mayPass: true };
    if (dryRun) return withoutMoves();
    const record = this.#recordFor(parent);
    const put = { type: 'put', record: { type: 'split', record }, revision: 0 } as const;
    if ((await writer.write([put], deadlineAt, this.#guardsOf(parent))) !== 'written') return notWritten;
    logger.info({ partition: id, child: record.child }, 'starting a split');
    return withoutMoves();
  }

  async step(deadlineAt: number): Promise<void> {
    await Promise.all(this.#unfinished().map((split) => this.#stepOf(split, deadlineAt)));
  }

  async #stepOf({ record, revision }: Revised<SplitRecord>, deadlineAt: number): Promise<void> {
    const { splitHost, state, writer, clock } = this.#ports;
    const status = await splitHost.status(record, deadlineAt);
    if (isUnanswered(status) || splitPhases.indexOf(status.phase) <= splitPhases.indexOf(record.phase)) return;
    const advanced = { type: 'split', record: { ...record, phase: status.phase } } as const;
    const changes: RecordChange[] = [{ type: 'put', record: advanced, revision }];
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

  #obstacle({ id, replicas }: PartitionDescriptor, { map, moves, isUp, isLow }: Cluster): string | undefined {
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

  #recordFor({ id, from, to, incarnation, replicas, preferredLeader }: PartitionDescriptor): SplitRecord {
    const { map, clock } = this.#ports;
    return {
      child: (Math.max(...allGroups(map).map((group) => group.id)) + 1) as PartitionId,
      parent: id,
      from: from + Math.ceil((to - from + 1) / 2),
      to,
      incarnation,
      replicas: replicas.map(({ nodeId }, at) => ({ replicaId: (at + 1) as ReplicaId, nodeId })),
      preferredLeader,
      phase: 'copy',
      sinceMs: Math.floor(clock.wallMs()),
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
