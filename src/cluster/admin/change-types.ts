/** Changes of the cluster's membership, and the replica moves that they cause. */
import type { ResponseBody } from '../../api/schemas.ts';
import type { SurvivalReport } from '../../base/survival.ts';
import type { AbandonCause } from '../../core/kv/range-record.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { NodeDescriptor } from '../map/descriptors.ts';
import type { RevokedCertificate, MoveReason } from '../map/records.ts';

export interface NodeAddition extends NodeDescriptor {
  /** The node's share of replicas relative to other nodes. Greater than 0, and usually 1. */
  readonly weight: number;
}

export interface Revocation {
  /** In the form of `canonicalSerial`. */
  readonly serial: string;
  /** Revokes the certificate even if a partition loses its majority. */
  readonly force: boolean;
}

export interface CertificateStatus {
  /** `serial` is null for a member that is unreachable or has no peer TLS. */
  readonly nodes: readonly { readonly nodeId: NodeId; readonly reachable: boolean; readonly serial: string | null }[];
  readonly revoked: readonly RevokedCertificate[];
}

/** A request to the cluster's controller. */
export type ClusterChange =
  | { readonly type: 'add_node'; readonly node: NodeAddition }
  | { readonly type: 'remove_node'; readonly nodeId: NodeId }
  | { readonly type: 'cancel_drain'; readonly nodeId: NodeId }
  | { readonly type: 'readmit_node'; readonly nodeId: NodeId }
  | ({ readonly type: 'revoke_certificate' } & Revocation)
  | { readonly type: 'set_replicas'; readonly factor: number }
  | { readonly type: 'split_partition'; readonly partition: PartitionId }
  | ({ readonly type: 'set_partitions' } & PartitioningChange)
  /** `partition` is the parent or the child of one split. Without it, all splits are cancelled. */
  | { readonly type: 'cancel_splits'; readonly partition?: PartitionId | undefined }
  | { readonly type: 'rebalance' };

/** What is undefined stays as it is. */
export interface PartitioningChange {
  readonly count?: number | undefined;
  readonly auto?: boolean | undefined;
}

export interface ChangeOptions {
  /** Returns the plan without changing anything. */
  readonly dryRun: boolean;
  /** On the monotonic clock. */
  readonly deadlineAt: number;
}

/** Moves one replica between nodes. Without `from` it adds a replica, and without `to` it removes one. */
export interface PlannedMove {
  readonly partition: PartitionId;
  readonly from: NodeId | undefined;
  readonly to: NodeId | undefined;
  /** The size of the partition's keys and values, if known. */
  readonly bytes: number;
}

export interface PlannedSplit {
  readonly partition: PartitionId;
  /** The id that the new partition is expected to get. */
  readonly child: PartitionId;
  /** An estimate of the keys and values that are copied. */
  readonly bytes: number;
}

export interface PlanSummary {
  /** Only for a change of the partitions: the splits that it starts, or those that it cancels. */
  readonly splits?: readonly PlannedSplit[];
  readonly moves: readonly PlannedMove[];
  /** The number of replicas that move. */
  readonly replicas: number;
  readonly bytes: number;
  /** The fraction of all replicas that this plan moves, and the least that any plan must move. Both 0 to 1. */
  readonly fraction: number;
  readonly ideal: number;
  /** Warnings for the operator about reduced safety during or after the change. */
  readonly risks: readonly string[];
  /** Once the moves have finished. Only for a change that places replicas. */
  readonly survival?: SurvivalReport;
}

export type ClusterChangeOutcome =
  | { readonly type: 'accepted'; readonly plan: PlanSummary }
  /** Nothing was started, and `detail` says why. With `mayPass`, the same change may be accepted later. */
  | { readonly type: 'refused'; readonly detail: string; readonly mayPass?: true }
  | { readonly type: 'feature_not_enabled'; readonly detail: string }
  | { readonly type: 'not_found'; readonly detail: string }
  /** The metadata group has no leader. Nothing was started. */
  | { readonly type: 'no_leader'; readonly detail: string }
  | { readonly type: 'unknown'; readonly detail: string };

/** The current step of a move. `record` is the last. */
export type MoveStep = ResponseBody<'operations'>['operations'][number]['step'];

export interface OperationStatus {
  readonly partition: PartitionId;
  readonly reason: MoveReason;
  readonly from: readonly NodeId[];
  readonly to: readonly NodeId[];
  readonly step: MoveStep;
  /** How far the new replicas have caught up, 0 to 1. */
  readonly progress: number;
  /** The number of entries that the new replicas lack. */
  readonly lag: number;
  /** When the move was decided, in ms since 1970. */
  readonly sinceMs: number;
  /** Why the move is stalled, for the operator. */
  readonly blockedBy: string | undefined;
}

export type WaitCause =
  | 'node_down'
  | 'disk_space'
  | 'no_node'
  | 'no_leader'
  | 'no_link'
  | 'snapshot'
  | 'too_slow'
  | 'other';

/** Why a cluster change does not advance, for the operator. */
export interface BlockReason {
  readonly cause: WaitCause;
  /** A clause, like "n4 is low on disk space". */
  readonly detail: string;
  /** One or more sentences. */
  readonly remedy: string;
}

/** A cluster change that is getting nowhere. A controller of a later release may add types and causes. */
export interface WaitingChange extends BlockReason {
  readonly type: 'drain' | 'removal' | 'join' | 'repair' | 'replicas' | 'move' | 'split';
  /** Names the change, like "the drain of n2". */
  readonly subject: string;
  /** The node that drains, is removed or joins. */
  readonly node?: NodeId | undefined;
  readonly partitions: readonly PartitionId[];
}

export interface SplitOperation {
  readonly partition: PartitionId;
  readonly child: PartitionId;
  readonly step: 'copy' | 'prune';
  /** Of the step, 0 to 1. */
  readonly progress: number;
  /** When the split was decided, in ms since 1970. */
  readonly sinceMs: number;
  readonly blockedBy: string | undefined;
  /** Writes to the moving keys are being slowed, so that the copy can catch up. */
  readonly slowsWrites?: boolean | undefined;
}

export interface PartitioningStatus {
  /** The partitions that serve keys. */
  readonly count: number;
  readonly target: number;
  readonly auto: boolean;
  /** Why a split that is due has not begun. */
  readonly blockedBy: string | undefined;
  /** Describes a split that is postponed on purpose. It is not a fault. */
  readonly notice?: string | undefined;
  readonly splits: readonly SplitOperation[];
  /** Those of the last hour. Undefined if there are none. */
  readonly abandoned?: readonly AbandonedSplit[] | undefined;
}

export interface AbandonedSplit {
  readonly partition: PartitionId;
  readonly child: PartitionId;
  readonly cause: AbandonCause;
  /** In ms since 1970. */
  readonly atMs: number;
}

export type Operations = {
  readonly operations: readonly OperationStatus[];
  /** This field and the next are undefined if a peer's report of them is malformed. */
  readonly partitioning: PartitioningStatus | undefined;
  readonly waiting?: readonly WaitingChange[] | undefined;
};

export type OperationsOutcome =
  | ({ readonly type: 'operations' } & Operations)
  | { readonly type: 'no_leader'; readonly detail: string };
