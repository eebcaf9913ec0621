/** The types of a leadership transfer. */
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { Term } from '../../core/raft/types.ts';
import type { TransferState } from '../replica/options.ts';

export type TransferOutcome =
  | { readonly type: 'done'; readonly partition: PartitionId; readonly leader: NodeId; readonly term: number }
  /** The partition or the node does not exist. */
  | { readonly type: 'not_found'; readonly detail: string }
  /** The target has no voting replica of the partition. Nothing was started. */
  | { readonly type: 'refused'; readonly partition: PartitionId; readonly detail: string }
  | { readonly type: 'no_leader'; readonly partition: PartitionId; readonly detail: string }
  /** The target is stopping or did not take over, and will not as a result of this request. A retry may succeed. */
  | { readonly type: 'not_moved'; readonly partition: PartitionId; readonly detail: string }
  /** The transfer started but did not finish in time. It may still finish. */
  | { readonly type: 'unknown'; readonly partition: PartitionId; readonly detail: string };

/** Transfers the leadership of this node's replicas. */
export interface LocalLeaderships {
  /** Starts to transfer a partition that this node leads. */
  transferLeadership(partition: PartitionId, to: NodeId): LocalTransfer;
  /** The state of a transfer to `to` that this node started in `term`. */
  transferStanding(partition: PartitionId, to: NodeId, term: Term): TransferState;
}

export type LocalTransfer =
  /** The transfer has succeeded once `LocalReplicas.leader` names the target. */
  | { readonly type: 'started'; readonly term: Term }
  | { readonly type: 'done' }
  | { readonly type: 'not_leader' }
  /** Nothing was started, but a retry may succeed. */
  | { readonly type: 'not_moved'; readonly detail: string }
  | { readonly type: 'refused'; readonly detail: string };
