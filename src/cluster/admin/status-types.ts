/** The status of replicas, partitions and nodes, as operators see it. */
import type { ResponseBody } from '../../api/schemas.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';

/** One replica as its node reports it. Only a leader knows the `matchIndex` of its followers. */
export interface ReplicaStatus {
  readonly partition: PartitionId;
  readonly nodeId: NodeId;
  readonly role: 'leader' | 'follower' | 'learner';
  readonly state: 'ok' | 'snapshot' | 'in_doubt' | 'stopped';
  readonly term: number;
  readonly leader: NodeId | undefined;
  readonly lastIndex: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly keys: number;
  readonly bytes: number;
  /** The replica is closed to clients for a restore. */
  readonly restoring?: true;
  readonly followers: readonly FollowerStatus[];
  /** A leader's configuration. */
  readonly voters?: readonly NodeId[];
  readonly outgoingVoters?: readonly NodeId[];
  /** The voters that do not keep up with this leader, or are shutting down. */
  readonly lagging?: readonly NodeId[];
  /** The voters that have not caught up with this leader since its election or their restart, as far as it knows. */
  readonly unconfirmed?: readonly NodeId[];
  /** The voters to which this node's link does not work in both directions. */
  readonly unlinked?: readonly NodeId[];
  /** The leader has not matched this follower's log yet. */
  readonly unverified?: true;
}

export interface FollowerStatus {
  readonly nodeId: NodeId;
  readonly matchIndex: number;
  /** Set for a voter that has not responded to this leader: the entries that it certainly lacks. */
  readonly lagMin?: number;
}

export type QuorumStatus = NonNullable<ResponseBody<'partition'>['quorum']>;

export type NodeState = ResponseBody<'cluster'>['nodes'][number]['state'];

/** Counts the voters that the directory lists, whether or not their nodes are up. Includes the metadata group. */
export type ReplicationStatus = ResponseBody<'cluster'>['replication'];

export type ClusterStatus = ResponseBody<'cluster'>;

export interface PartitionStatus {
  readonly id: PartitionId;
  readonly range: readonly [number, number];
  readonly epoch: number;
  /** The recovery generation: 1 unless an operator has forced a recovery or restored a backup. */
  readonly incarnation: number;
  readonly leader: NodeId | null;
  readonly term: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly replicas: readonly {
    readonly nodeId: NodeId;
    readonly role: ReplicaStatus['role'];
    readonly matchIndex: number;
    readonly lag: number;
    readonly state: ReplicaStatus['state'] | 'unreachable';
  }[];
  readonly quorum?: QuorumStatus;
  readonly keys?: number;
  readonly bytes?: number;
  /** The partition is closed to clients for a restore, which is running or was interrupted. */
  readonly restoring?: true;
}

export interface KeyLocation {
  readonly hash: number;
  readonly partition: PartitionId;
  readonly leader: NodeId | null;
  readonly replicas: readonly NodeId[];
}

/** `hosted`: every replica of the node works, as a rollout needs. `any`: it can serve some key, as a balancer needs. */
export type ReadinessScope = 'hosted' | 'any';

export interface Readiness {
  readonly ready: boolean;
  /** Why the node is not ready, one line each. Empty when it is ready. */
  readonly reasons: readonly string[];
  /** Problems that do not affect readiness, such as low disk space. */
  readonly warnings?: readonly string[];
  /** How long this node's disk has not responded. Present only while that makes the node not ready. */
  readonly diskStalledMs?: number;
}
