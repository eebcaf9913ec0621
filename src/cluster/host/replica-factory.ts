/** Constructs replicas, connects them to the services that all groups of a node share, and counts their elections. */
import type { PartitionDescriptor } from '../map/descriptors.ts';
import { metadataPartition } from '../map/records.ts';
import type { KeyRanges } from '../../core/kv/key-ranges.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { LogIndex, ReplicaId } from '../../core/raft/types.ts';
import type { ReplicaLimits } from '../replica/limits.ts';
import type { ReplicaOptions, StateObserver } from '../replica/options.ts';
import { Replica } from '../replica/replica.ts';
import type { SnapshotHost } from '../snapshot/snapshot-host.ts';

type SharedOptions = Pick<
  ReplicaOptions,
  | 'storage'
  | 'transport'
  | 'farthestMs'
  | 'clock'
  | 'random'
  | 'wake'
  | 'stamps'
  | 'lowDisks'
  | 'catchUps'
  | 'writes'
  | 'diskWaitMs'
  | 'holdWrite'
  | 'rangeSlots'
  | 'takeSchedulerTurn'
  | 'quotas'
  | 'onLeasesDue'
  | 'onTransactionOverdue'
  | 'onFailure'
>;

/** What the watches of all nodes need from the replicas of this one. */
export interface WatchedLogs {
  /** The index after which the log should be kept, which is at most `otherPin`. */
  pinnedIndex(partition: PartitionId, otherPin: LogIndex | undefined): LogIndex | undefined;
  /** The keys for which a node wants commit notices. */
  watchedBy(nodeId: NodeId): KeyRanges | undefined;
}

export interface ReplicaFactoryOptions {
  readonly nodeId: NodeId;
  readonly limits: ReplicaLimits;
  /**
   * The node that campaigns first in every group, instead of each group's preferred leader. Leaders that are kept
   * together thus start on one node, although the first placement does not depend on `placement.leaders`.
   */
  readonly firstLeader: NodeId | undefined;
  readonly shared: SharedOptions;
  readonly snapshots: Pick<SnapshotHost, 'due' | 'pinnedIndex'>;
  readonly logHolds: WatchedLogs | undefined;
  readonly metadata: StateObserver;
}

const noLowDisks: ReadonlyMap<NodeId, string> = new Map();

export class ReplicaFactory {
  readonly elections = { started: 0, won: 0 };
  /** Requests that had to wait for a locked key. */
  lockWaits = 0;
  readonly #options: ReplicaFactoryOptions;

  constructor(options: ReplicaFactoryOptions) {
    this.#options = options;
  }

  create(
    partition: PartitionDescriptor,
    replicaId: ReplicaId,
    { onLeader, onRemoved, onSplitStep }: Pick<ReplicaOptions, 'onLeader' | 'onRemoved' | 'onSplitStep'>,
  ): Replica {
    const { nodeId, firstLeader, shared, snapshots, logHolds, metadata } = this.#options;
    const { storage, transport, clock, random, wake, stamps, lowDisks, onLeasesDue, onFailure } = shared;
    const isMetadata = partition.id === metadataPartition;
    const isChild = partition.parent !== undefined;
    const firstToCampaign = isChild ? partition.preferredLeader : (firstLeader ?? partition.preferredLeader);
    return new Replica({
      partition: partition.id,
      epoch: partition.epoch,
      isChild,
      isMetadata,
      self: { replicaId, nodeId },
      members: partition.replicas,
      campaignsFirst: firstToCampaign === nodeId,
      limits: this.#options.limits,
      storage,
      transport,
      farthestMs: shared.farthestMs,
      clock,
      random,
      wake,
      stamps,
      // Metadata writes are small, and adding or removing a node may be the cure for a full disk.
      lowDisks: isMetadata ? noLowDisks : lowDisks,
      writes: shared.writes,
      diskWaitMs: shared.diskWaitMs,
      holdWrite: shared.holdWrite,
      rangeSlots: shared.rangeSlots,
      takeSchedulerTurn: shared.takeSchedulerTurn,
      quotas: shared.quotas,
      observer: isMetadata ? metadata : undefined,
      pinnedIndex: (id) => {
        const snapshot = snapshots.pinnedIndex(id);
        return logHolds?.pinnedIndex(id, snapshot) ?? snapshot;
      },
      catchUps: shared.catchUps,
      watchedBy: (host) => (isMetadata ? undefined : logHolds?.watchedBy(host)),
      onSnapshotDue: (due) => snapshots.due(due),
      onRole: (role) => {
        if (role === 'candidate') this.elections.started += 1;
        else if (role === 'leader') this.elections.won += 1;
      },
      onLeasesDue,
      onLockWait: () => (this.lockWaits += 1),
      onTransactionOverdue: shared.onTransactionOverdue,
      onLeader,
      onRemoved,
      onSplitStep,
      onFailure,
    });
  }
}
