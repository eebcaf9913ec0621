/** The names of nodes, partitions and replicas. */
import type { LogIndex, ReplicaId, Term } from '../raft/types.ts';

declare const brand: unique symbol;

/** 0 is the metadata group; data groups start at 1; never reused. At most 2^32 - 2: the last number stands for the node itself on disk. */
export type PartitionId = number & { readonly [brand]: 'PartitionId' };
/** A node's configured name, 1 to 64 of [A-Za-z0-9._-]. */
export type NodeId = string & { readonly [brand]: 'NodeId' };

/** Where one replica of a partition lives. */
export interface ReplicaDescriptor {
  readonly replicaId: ReplicaId;
  readonly nodeId: NodeId;
}

/** Who leads a partition, as far as a node knows. The hint with the newest term wins. */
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
