/** The port through which `AdminService` reaches the node and its cluster. It authorizes nothing. */
import type {
  CertificateStatus,
  ChangeOptions,
  ClusterChange,
  ClusterChangeOutcome,
  OperationsOutcome,
} from '../../cluster/admin/change-types.ts';
import type { ClusterEvent } from '../../cluster/admin/events.ts';
import type { ClusterHistory } from '../../cluster/admin/history.ts';
import type { NodeStats } from '../../cluster/admin/node-stats.ts';
import type { ClusterStatus, KeyLocation, PartitionStatus, Readiness } from '../../cluster/admin/status-types.ts';
import type { TransferOutcome } from '../../cluster/admin/transfer-types.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { FinalizeOutcome } from '../../cluster/features/upgrade.ts';
import type { UpgradeStatus } from '../../cluster/features/upgrade-status.ts';

/** A call with a `deadlineAt` responds by then. */
export interface AdminBackend {
  readonly nodeId: NodeId;
  /** Undefined until the node has bootstrapped or joined a cluster; constant afterwards. */
  clusterId(): string | undefined;
  /** Monotonic ms, the clock of `deadlineAt`. */
  nowMs(): number;
  locate(key: Uint8Array): KeyLocation;
  clusterStatus(): Promise<ClusterStatus>;
  partitionStatus(): Promise<readonly PartitionStatus[]>;
  /** The statistics of every member. Needs no leader. */
  stats(): Promise<readonly NodeStats[]>;
  /** The recent samples of the reachable members, and the load per partition. Needs no leader. */
  history(lastMs: number): Promise<ClusterHistory>;
  /** The newest events of the reachable members, newest first. Needs no leader. */
  events(limit: number): Promise<readonly ClusterEvent[]>;
  readiness(): Readiness;
  /** Asks the partition's current leader to transfer its leadership to `to`. */
  transferLeadership(partition: PartitionId, to: NodeId, deadlineAt: number): Promise<TransferOutcome>;
  /** Submits the change to the leader of the metadata group. */
  changeCluster(change: ClusterChange, options: ChangeOptions): Promise<ClusterChangeOutcome>;
  /** The replica moves that are in flight or waiting. */
  operations(deadlineAt: number): Promise<OperationsOutcome>;
  /** The certificates that the members use, and the revoked ones. Needs no leader. */
  certificates(): Promise<CertificateStatus>;
  /** The feature levels of all members. Needs no leader. */
  upgradeStatus(): Promise<UpgradeStatus>;
  /** Activates this build's highest feature level. May overrun the deadline by `limits.statusTimeoutMs`. */
  finalizeUpgrade(deadlineAt: number): Promise<FinalizeOutcome>;
  /** The metadata group, which is not among the partitions. */
  metadataStatus(): Promise<PartitionStatus>;
}
