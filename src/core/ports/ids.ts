import type { Brand, LogIndex, ReplicaId, Term } from '../raft/types.ts';

/** 0 is the metadata group, and data groups start at 1. Never reused. On disk, 2^32 - 1 is reserved for the node. */
export type PartitionId = Brand<number, 'PartitionId'>;
/** A node's configured name, 1 to 64 of [A-Za-z0-9._-]. */
export type NodeId = Brand<string, 'NodeId'>;

export interface ReplicaDescriptor {
  readonly replicaId: ReplicaId;
  readonly nodeId: NodeId;
}

/** A partition's leader, as far as a node knows. The hint with the highest term wins. */
export interface LeaderHint {
  readonly nodeId: NodeId;
  readonly term: Term;
}

/** Addresses a leader's request to another replica of its group, about one log index. */
export interface BetweenReplicas {
  readonly partition: PartitionId;
  readonly from: ReplicaId;
  readonly to: ReplicaId;
  /** The term in which the sender leads. */
  readonly term: Term;
  readonly index: LogIndex;
}
