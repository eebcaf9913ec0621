/** The planner's input and result. */
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';

export interface PlanNode {
  readonly nodeId: NodeId;
  readonly labels: Readonly<Record<string, string>>;
  /** The node's relative share of replicas. Greater than 0, and normally 1. */
  readonly weight: number;
  /**
   * `takes`: may receive replicas. `keeps`: down, low on disk space or about to join; it receives none, and loses only
   * those above the replication factor. `leaves`: draining or lost; it must give up all its replicas.
   */
  readonly standing: 'takes' | 'keeps' | 'leaves';
}

export interface PlanPartition {
  readonly id: PartitionId;
  /** The holders once the moves in flight have finished. A node that is not in the request counts as leaving. */
  readonly replicas: readonly NodeId[];
  /** Not used for planning, which counts replicas regardless of their size. */
  readonly bytes: number;
}

export interface PlanRequest {
  readonly nodes: readonly PlanNode[];
  readonly partitions: readonly PlanPartition[];
  readonly replicationFactor: number;
  /** The most replicas of a partition on nodes with the same `host` label. It outranks zones and balance. */
  readonly perHostMax?: number;
  /** Points on the ring of a node of weight 1. */
  readonly virtualNodes: number;
  /** Also rebalance, beyond the required moves. */
  readonly balance: boolean;
  /** With `balance`, also regroup the replicas into few distinct sets. */
  readonly teams?: boolean;
}

/** The move of one replica. Without `from` it adds a replica, and without `to` it removes one. */
export interface PlannedReplicaMove {
  readonly partition: PartitionId;
  readonly from: NodeId | undefined;
  readonly to: NodeId | undefined;
  readonly reason: 'drain' | 'repair' | 'balance';
}

export interface Plan {
  /** Sorted by partition. The moves of one partition are meant to be executed together. */
  readonly moves: readonly PlannedReplicaMove[];
  /** The number of new replicas, as a fraction of all replicas. */
  readonly fraction: number;
  /**
   * A lower bound on `fraction`. It counts the leaving and missing replicas that can be placed and, with `balance`, how
   * far nodes are outside their rounded quotas. If labels keep a node from its quota, its planned load is used instead.
   * Moves that only separate zones and hosts, or form teams, are not counted.
   */
  readonly ideal: number;
  /** Describes what could not be placed, and why. */
  readonly problems: readonly string[];
}
