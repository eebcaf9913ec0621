/** The status of replicas, partitions and nodes, as operators see it. */
import * as v from 'valibot';
import type { ResponseBody } from '../../api/schemas.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import * as field from '../../network/rpc/fields.ts';
import type { Infer } from '../../network/rpc/schema.ts';

const followerSchema = v.object({
  nodeId: field.nodeId,
  matchIndex: field.count,
  /** Set for a voter that has not responded to this leader: the entries that it certainly lacks. */
  lagMin: v.optional(field.count),
});

/** One replica as its node reports it. Only a leader knows the `matchIndex` of its followers. */
export const reportedReplicaSchema = v.object({
  partition: field.partitionId,
  role: v.picklist(['leader', 'follower', 'learner']),
  state: v.picklist(['ok', 'snapshot', 'in_doubt', 'stopped']),
  term: field.count,
  leader: field.nullAsUndefined(field.nodeId),
  lastIndex: field.count,
  commitIndex: field.count,
  appliedIndex: field.count,
  keys: field.count,
  bytes: field.count,
  followers: v.array(followerSchema),
  /** A leader's configuration. */
  voters: field.lenient(field.nodeIds),
  outgoingVoters: field.lenient(field.nodeIds),
  /** The voters that do not keep up with this leader, or are shutting down. */
  lagging: field.lenient(field.nodeIds),
  /** The voters that have not caught up with this leader since its election or their restart, as far as it knows. */
  unconfirmed: field.lenient(field.nodeIds),
  /** The voters to which this node's link does not work in both directions. */
  unlinked: field.lenient(field.nodeIds),
  /** The leader has not matched this follower's log yet. */
  unverified: field.mark,
  /** The replica is closed to clients for a restore. */
  restoring: field.mark,
});

export interface ReplicaStatus extends Infer<typeof reportedReplicaSchema> {
  readonly nodeId: NodeId;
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
