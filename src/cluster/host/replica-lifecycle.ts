/**
 * Decides which replicas run on this node. A replica starts because the node is an initial member of its group, at
 * bootstrap or in a split, because its data is on disk, or because a leader writes to it. It ends when its group
 * removes it, it is quarantined, or its split is abandoned.
 *
 * Safety: a removed or quarantined replica id is never started again, because it may have forgotten its votes.
 */
import { assert } from '../../base/assert.ts';
import type { Logger } from '../../base/logger.ts';
import type { PartitionDescriptor } from '../map/descriptors.ts';
import type { LiveMap } from '../map/live-map.ts';
import { metadataPartition } from '../map/records.ts';
import { childOf } from '../map/split-records.ts';
import type { LeaderHint, NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { Storage } from '../../core/ports/storage.ts';
import { encodeConfiguration } from '../../core/raft/configuration.ts';
import type { ReplicaId } from '../../core/raft/types.ts';
import type { Replica } from '../replica/replica.ts';
import type { DigestHost } from '../scrub/digest-host.ts';
import type { SnapshotHost } from '../snapshot/snapshot-host.ts';
import type { QuarantinedReplicas } from './quarantined-replicas.ts';
import type { HostedReplicas } from './hosted-replicas.ts';
import { GroupReadiness, type GroupReadinessOptions } from './readiness.ts';
import { tombstoneOf, type RemovedReplicas } from './removed-replicas.ts';
import type { ReplicaFactory } from './replica-factory.ts';

export interface ReplicaLifecycleOptions {
  readonly nodeId: NodeId;
  readonly map: LiveMap;
  readonly storage: Pick<Storage, 'partitions' | 'group' | 'createGroup'>;
  readonly factory: Pick<ReplicaFactory, 'create'>;
  readonly replicas: Pick<HostedReplicas, 'add' | 'remove' | 'replica' | 'all'>;
  readonly removed: Pick<RemovedReplicas, 'isDead' | 'canCreate' | 'destroy'>;
  readonly quarantined: Pick<QuarantinedReplicas, 'start' | 'has'>;
  readonly snapshots: Pick<SnapshotHost, 'end' | 'leadershipLost'>;
  readonly digests: Pick<DigestHost, 'end'>;
  /** Learns when the metadata replica appears and disappears. */
  readonly metadata: { replaced(): void; dropped(): void };
  /** The partition's leader changed or is no longer known here. */
  readonly onLeaderChanged: (partition: PartitionId) => void;
  readonly onSplitStep: (partition: PartitionId) => void;
  readonly onQuarantined: ((partition: PartitionId, reason: string) => void) | undefined;
  readonly replication: GroupReadinessOptions['replication'];
  readonly logger: Logger;
}

export class ReplicaLifecycle {
  readonly readiness: GroupReadiness;
  readonly #options: ReplicaLifecycleOptions;
  /** The groups that had a replica on this node at bootstrap, including the metadata group. */
  readonly #initial: readonly PartitionDescriptor[];
  #started = false;
  #isStopped = false;

  constructor(options: ReplicaLifecycleOptions) {
    const { nodeId, map, storage, replicas } = options;
    this.#options = options;
    this.#initial = [map.initial.metadata, ...map.initial.partitions].filter((partition) =>
      partition.replicas.some((replica) => replica.nodeId === nodeId),
    );
    const addedLater = storage.partitions().filter((id) => storage.group(id).replicaId !== undefined);
    this.readiness = new GroupReadiness({
      expected: [...this.#initial.map(({ id }) => id), ...addedLater],
      replicas: () => replicas.all(),
      replication: options.replication,
      isStarted: () => this.#started,
    });
  }

  start(): void {
    this.#started = true;
    this.#options.quarantined.start();
    for (const partition of this.#initial) this.#startInitial(partition);
    for (const id of this.#options.storage.partitions()) this.#startStored(id);
    this.#startChildren();
    this.#deleteAbandoned();
    this.#options.map.onChange(() => {
      this.#startChildren();
      this.#deleteAbandoned();
    });
  }

  /** No replica starts after this. */
  stop(): void {
    this.#isStopped = true;
  }

  /** Whether `start` is still to come and will create an initial replica of the partition. */
  willHost(id: PartitionId): boolean {
    if (this.#started || this.#options.quarantined.has(id)) return false;
    return this.#initial.some((partition) => partition.id === id && !this.#isInitialRemoved(partition));
  }

  /**
   * Creates the replica that a leader is writing to, if the node can host it now. While the data of a previous replica
   * is being deleted it cannot, and the leader retries.
   *
   * The new replica has an empty log and knows only the initial members, so it has no vote until the log gives it one.
   * Its id is stored with its first write, so that a restart cannot mistake it for another replica.
   */
  createForLeader(id: PartitionId, replicaId: ReplicaId): Replica | undefined {
    const { map, storage, removed, quarantined, logger } = this.#options;
    if (!this.#started || !removed.canCreate(id) || quarantined.has(id)) return undefined;
    const partition = map.created(id);
    if (partition === undefined || partition.replicas.some((one) => one.replicaId === replicaId)) return undefined;
    logger.info({ partition: id, replicaId }, 'creating a replica');
    storage.createGroup(id, replicaId);
    return this.#add(partition, replicaId);
  }

  /**
   * Makes each replica that the map does not place here ask its group whether it was removed; it may also be new.
   * A replica that missed its removal would otherwise stay forever if it is quiesced, or if all the members it knows
   * have been removed too (seed 7413242).
   */
  checkUnplaced(): void {
    const { map, nodeId, replicas } = this.#options;
    for (const replica of replicas.all()) {
      const placed = map.partition(replica.partition)?.replicas ?? [];
      const isPlaced = placed.some((one) => one.nodeId === nodeId);
      if (placed.length > 0 && !isPlaced) replica.checkMembership(placed);
    }
  }

  /** Stops a quarantined replica. Its data stays until its group has removed it. */
  evict(replica: Replica, reason: string): void {
    const { replicas, digests, snapshots, onQuarantined } = this.#options;
    const { partition } = replica;
    replicas.remove(replica);
    replica.stop('The replica was quarantined before the write was known to be committed.');
    digests.end(partition);
    void snapshots.end(partition);
    onQuarantined?.(partition, reason);
    this.#ended(partition);
  }

  /** The bootstrap map never changes, so it still lists initial replicas that have been removed. */
  #startInitial(partition: PartitionDescriptor): void {
    const { quarantined, storage } = this.#options;
    if (quarantined.has(partition.id)) return this.readiness.stopAwaiting(partition.id);
    if (this.#isInitialRemoved(partition)) {
      // A later replica of the partition may be stored here, and readiness waits for that one.
      if (storage.group(partition.id).replicaId === undefined) this.readiness.stopAwaiting(partition.id);
      return;
    }
    this.#add(partition, this.#initialId(partition));
  }

  /** Restarts a replica that was added after bootstrap. */
  #startStored(id: PartitionId): void {
    const { map, storage, replicas, quarantined } = this.#options;
    const partition = map.created(id);
    const { replicaId } = storage.group(id);
    if (partition === undefined || replicaId === undefined || replicas.replica(id) !== undefined) return;
    if (quarantined.has(id)) this.readiness.stopAwaiting(id);
    else this.#add(partition, replicaId);
  }

  /**
   * Starts the replicas of splits' children: stored ones whose record the stored map lacked, and initial ones. An initial
   * replica that the directory no longer lists was removed before it ever ran here.
   */
  #startChildren(): void {
    const { nodeId, map, storage, replicas, removed, quarantined } = this.#options;
    for (const split of this.#isStopped ? [] : map.splits) {
      const id = split.child;
      if (replicas.replica(id) !== undefined || !removed.canCreate(id) || quarantined.has(id)) continue;
      if (storage.partitions().includes(id)) this.#startStored(id);
      const replicaId = split.replicas.find((replica) => replica.nodeId === nodeId)?.replicaId;
      if (replicaId === undefined || replicas.replica(id) !== undefined || removed.isDead(id, replicaId)) continue;
      if (map.partition(id)?.replicas.some((replica) => replica.replicaId === replicaId) !== true) continue;
      storage.createGroup(id, replicaId);
      this.#add(childOf(split), replicaId);
    }
  }

  /** Safety: the record follows the parent's `abandon` entry, so the child has never served and never will. */
  #deleteAbandoned(): void {
    const { map, storage, replicas, removed, quarantined } = this.#options;
    for (const split of this.#isStopped ? [] : map.abandoned) {
      const partition = split.child;
      const running = replicas.replica(partition);
      if (running !== undefined) this.#destroy(running);
      this.readiness.stopAwaiting(partition);
      if (!storage.partitions().includes(partition) || !removed.canCreate(partition) || quarantined.has(partition))
        continue;
      const { replicaId } = storage.group(partition);
      if (replicaId === undefined || removed.isDead(partition, replicaId)) continue;
      removed.destroy({ partition, replicaId, configuration: tombstoneOf(split) });
    }
  }

  #add(partition: PartitionDescriptor, replicaId: ReplicaId): Replica {
    const { factory, metadata, replicas } = this.#options;
    const replica: Replica = factory.create(partition, replicaId, {
      onLeader: (hint) => this.#leaderChanged(partition.id, hint),
      onRemoved: () => this.#destroy(replica),
      onSplitStep: () => this.#options.onSplitStep(partition.id),
    });
    if (partition.id === metadataPartition) metadata.replaced();
    replicas.add(replica);
    return replica;
  }

  #leaderChanged(partition: PartitionId, hint: LeaderHint | undefined): void {
    const { nodeId, snapshots, onLeaderChanged, logger } = this.#options;
    logger.debug({ partition, leader: hint?.nodeId, term: hint?.term }, 'leadership changed');
    if (hint?.nodeId !== nodeId) snapshots.leadershipLost(partition);
    onLeaderChanged(partition);
    if (hint !== undefined) this.readiness.stopAwaiting(partition);
  }

  /** Stops a replica that a committed configuration excludes or whose split was abandoned, and deletes its data. */
  #destroy(replica: Replica): void {
    const { replicas, digests, metadata, removed, logger } = this.#options;
    const { partition, replicaId } = replica;
    logger.info({ partition, replicaId }, 'this replica was removed from its group');
    replicas.remove(replica);
    digests.end(partition);
    if (partition === metadataPartition) metadata.dropped();
    replica.stop('The replica was removed from its group before the write was known to be committed.');
    removed.destroy({ partition, replicaId, configuration: encodeConfiguration(replica.committedConfiguration()) });
    this.#ended(partition);
  }

  #ended(partition: PartitionId): void {
    this.readiness.stopAwaiting(partition);
    this.#options.onLeaderChanged(partition);
  }

  #isInitialRemoved(partition: PartitionDescriptor): boolean {
    return this.#options.removed.isDead(partition.id, this.#initialId(partition));
  }

  #initialId({ id, replicas }: PartitionDescriptor): ReplicaId {
    const { nodeId } = this.#options;
    const self = replicas.find((replica) => replica.nodeId === nodeId);
    assert(self !== undefined, () => `partition ${id} has no replica on ${nodeId}`);
    return self.replicaId;
  }
}
