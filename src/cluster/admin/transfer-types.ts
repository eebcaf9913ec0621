/** The types of a leadership transfer. */
import * as v from 'valibot';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { Term } from '../../core/raft/types.ts';
import * as field from '../../network/rpc/fields.ts';
import type { Infer } from '../../network/rpc/schema.ts';
import type { TransferState } from '../replica/leadership.ts';

export const transferOutcomeSchema = v.variant('type', [
  v.object({ type: v.literal('done'), partition: field.partitionId, leader: field.nodeId, term: field.count }),
  /** The partition or the node does not exist. */
  v.object({ type: v.literal('not_found'), detail: v.string() }),
  /** The target has no voting replica of the partition. Nothing was started. */
  v.object({ type: v.literal('refused'), partition: field.partitionId, detail: v.string() }),
  v.object({ type: v.literal('no_leader'), partition: field.partitionId, detail: v.string() }),
  /** The target is stopping or did not take over, and will not as a result of this request. A retry may succeed. */
  v.object({ type: v.literal('not_moved'), partition: field.partitionId, detail: v.string() }),
  /** The transfer started but did not finish in time. It may still finish. */
  v.object({ type: v.literal('unknown'), partition: field.partitionId, detail: v.string() }),
]);
export type TransferOutcome = Infer<typeof transferOutcomeSchema>;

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
