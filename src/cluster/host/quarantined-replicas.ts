/**
 * Quarantines single replicas while the rest of the directory stays in use. Such a replica has a corrupt record, or its
 * state differs from a majority of its group. It is stopped, removed by its group, deleted and replaced.
 *
 * Safety: the replica may have forgotten votes and acknowledged entries. The quarantine is made durable first. From
 * then on the replica is never started, even after a restart, so it cannot vote, acknowledge, campaign or respond. Its
 * group changes the membership by a majority of the others, and the replica is deleted only once a committed
 * configuration excludes it. Two of three nodes can thus lose records of different partitions, and each partition keeps
 * its majority. `server/node/quarantine/` quarantines whole directories.
 */
import type { ReplicaStatus } from '../admin/status-types.ts';
import type { LiveMap } from '../map/live-map.ts';
import { lackingReplicas } from '../map/partition-map.ts';
import type { EncodedLeaveResponse, LeaveRequest } from '../controller/members/replica-removal.ts';
import type { Logger } from '../../base/logger.ts';
import type { ReplicaId } from '../../core/raft/types.ts';
import type { Clock } from '../../base/clock.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { QuarantineRecord, QuarantineStore } from '../../core/ports/storage.ts';
import type { Replica } from '../replica/replica.ts';
import { tombstoneOf, type RemovedPartitionReplica } from './removed-replicas.ts';
import { inactiveStatus } from './inactive-status.ts';

export interface QuarantinedReplicasOptions {
  readonly nodeId: NodeId;
  readonly quarantineStore: QuarantineStore;
  readonly map: LiveMap;
  readonly clock: Clock;
  readonly replicasInDoubtMax: number;
  readonly limits: { readonly stepTimeoutMs: number; readonly idleStepMs: number };
  /** Asks the leader of the metadata group to remove the replica. */
  readonly leave: (request: LeaveRequest, deadlineAt: number) => Promise<EncodedLeaveResponse>;
  readonly isDead: (partition: PartitionId, replicaId: ReplicaId) => boolean;
  /** Deletes a replica that a committed configuration excludes. */
  readonly destroy: (removed: RemovedPartitionReplica, gone: () => void) => void;
  readonly logger: Logger;
  readonly onFailure: (error: unknown) => void;
}

export class QuarantinedReplicas {
  readonly #options: QuarantinedReplicasOptions;
  /** A description of what each quarantined replica is waiting for. */
  readonly #waiting = new Map<PartitionId, string>();
  #stopped = false;

  constructor(options: QuarantinedReplicasOptions) {
    this.#options = options;
    options.map.onChange(() => this.#forgetReplaced());
  }

  /** Resumes the quarantines of earlier starts. */
  start(): void {
    const { quarantineStore, isDead } = this.#options;
    for (const record of this.#retained()) {
      if (isDead(record.partition, record.replicaId)) quarantineStore.put({ ...record, isGone: true });
      else this.#requestRemoval(record);
    }
    this.#forgetReplaced();
  }

  stop(): void {
    this.#stopped = true;
  }

  /** Whether the partition's replica is quarantined, so that none may be started or receive messages. */
  has(partition: PartitionId): boolean {
    return this.#retained().some((record) => record.partition === partition);
  }

  /** Whether another replica can be quarantined without giving up the whole directory. */
  hasRoom(): boolean {
    return this.#options.quarantineStore.all().length < this.#options.replicasInDoubtMax;
  }

  /** The caller must then stop `replica`. Throws if the quarantine cannot be made durable. */
  add({ partition, replicaId }: Replica, reason: string): void {
    const record = { partition, replicaId, reason, isGone: false };
    this.#options.quarantineStore.put(record);
    this.#options.logger.error(
      { partition, replicaId, reason },
      'quarantined a local replica; asking its group to remove and replace it',
    );
    this.#requestRemoval(record);
  }

  statuses(): ReplicaStatus[] {
    const { nodeId, isDead } = this.#options;
    // `RemovedReplicas` reports those that are already being deleted.
    const retained = this.#retained().filter(({ partition, replicaId }) => !isDead(partition, replicaId));
    return retained.map(({ partition }) => inactiveStatus('in_doubt', partition, nodeId));
  }

  /** Why the node is not ready. Undefined if no replica is quarantined or awaits its replacement. */
  reason(): string | undefined {
    const records = this.#options.quarantineStore.all();
    if (records.length === 0) return undefined;
    return records.map((record) => this.#describe(record)).join('; ');
  }

  #isStopped(): boolean {
    return this.#stopped;
  }

  #describe({ partition, reason, isGone }: QuarantineRecord): string {
    const why = `partition ${partition}: the local replica was quarantined (${reason})`;
    return isGone
      ? `${why}, and its replacement is not ready yet`
      : `${why}: ${this.#waiting.get(partition) ?? 'requesting its removal from the group'}`;
  }

  #retained(): readonly QuarantineRecord[] {
    return this.#options.quarantineStore.all().filter(({ isGone }) => !isGone);
  }

  #requestRemoval(record: QuarantineRecord): void {
    this.#requestRemovalOnce(record).catch(this.#options.onFailure);
  }

  async #requestRemovalOnce(record: QuarantineRecord): Promise<void> {
    if (this.#isStopped()) return;
    const { nodeId, map, leave, clock, limits, logger } = this.#options;
    const { partition, replicaId } = record;
    const abandoned = map.abandoned.find(({ child }) => child === partition);
    if (abandoned !== undefined) return this.#removed(record, tombstoneOf(abandoned));
    const response = await leave({ partition, nodeId, replicaId }, clock.monotonicMs() + limits.stepTimeoutMs);
    if (this.#isStopped()) return;
    if (response.type === 'left_out') return this.#removed(record, response.configuration);
    if (this.#waiting.get(partition) !== response.detail)
      logger.warn(
        { partition, replicaId, detail: response.detail },
        'a quarantined replica has not been removed from its group yet',
      );
    this.#waiting.set(partition, response.detail);
    clock.after(limits.idleStepMs, () => this.#requestRemoval(record));
  }

  #removed(record: QuarantineRecord, configuration: Uint8Array): void {
    const { destroy, quarantineStore } = this.#options;
    const { partition, replicaId } = record;
    this.#waiting.set(partition, 'it was removed from its group, and its data is being deleted');
    destroy({ partition, replicaId, configuration }, () => {
      if (this.#stopped) return;
      this.#save(() => quarantineStore.put({ ...record, isGone: true }));
      this.#forgetReplaced();
    });
  }

  /** Forgets the quarantines whose replica has been replaced. The map lists a replacement once it votes. */
  #forgetReplaced(): void {
    const { quarantineStore, map, logger } = this.#options;
    if (this.#stopped || quarantineStore.all().length === 0) return;
    const lacking = lackingReplicas(map);
    for (const { partition, replicaId, isGone, reason } of quarantineStore.all()) {
      const isListed = map.partition(partition)?.replicas.some((replica) => replica.replicaId === replicaId) ?? false;
      if (!isGone || isListed || lacking.includes(partition)) continue;
      this.#save(() => quarantineStore.forget(partition));
      this.#waiting.delete(partition);
      logger.info({ partition, reason }, 'the partition has all its replicas again');
    }
  }

  /** The callers are callbacks, which have no way to report a disk failure. */
  #save(change: () => void): void {
    try {
      change();
    } catch (error) {
      this.#options.onFailure(error);
    }
  }
}
