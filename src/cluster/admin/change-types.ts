/** Changes of the cluster's membership, and the replica moves that they cause. */
import * as v from 'valibot';
import type { ResponseBody } from '../../api/schemas.ts';
import type { Schema } from '../../network/rpc/rpc.ts';
import type { SurvivalReport } from '../../topology/survival.ts';
import { isAbandonCause, type AbandonCause } from '../../core/kv/range-record.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { RevokedCertificate, MoveReason } from '../map/records.ts';
import { isReplicationFactor, partitionsMax } from '../../topology/replication.ts';
import { isSerial } from '../../base/serial-numbers.ts';
import * as field from '../../network/rpc/fields.ts';
import type { Infer } from '../../network/rpc/schema.ts';

const nodeAdditionSchema = v.object({
  nodeId: field.nodeId,
  http: v.string(),
  peer: v.string(),
  labels: field.mapOf(v.string()),
  /** The node's share of replicas relative to other nodes. Greater than 0, and usually 1. */
  weight: v.pipe(v.number(), v.gtValue(0)),
});
export type NodeAddition = Infer<typeof nodeAdditionSchema>;

const revocationSchema = v.object({
  /** In the form of `canonicalSerial`. */
  serial: v.custom<string>(isSerial),
  /** Revokes the certificate even if a partition loses its majority. */
  force: field.flag,
});
export type Revocation = Infer<typeof revocationSchema>;

export interface CertificateStatus {
  /** `serial` is null for a member that is unreachable or has no peer TLS. */
  readonly nodes: readonly { readonly nodeId: NodeId; readonly reachable: boolean; readonly serial: string | null }[];
  readonly revoked: readonly RevokedCertificate[];
}

/** What is undefined stays as it is. */
const partitioningChangeSchema = v.object({
  count: v.optional(v.pipe(field.positiveCount, v.maxValue(partitionsMax))),
  auto: v.optional(v.boolean()),
});
export type PartitioningChange = Infer<typeof partitioningChangeSchema>;

/** A request to the cluster's controller. */
export const clusterChangeSchema = v.variant('type', [
  v.object({ type: v.literal('add_node'), node: nodeAdditionSchema }),
  v.object({ type: v.literal('remove_node'), nodeId: field.nodeId }),
  v.object({ type: v.literal('cancel_drain'), nodeId: field.nodeId }),
  v.object({ type: v.literal('readmit_node'), nodeId: field.nodeId }),
  v.object({ type: v.literal('revoke_certificate'), ...revocationSchema.entries }),
  v.object({ type: v.literal('set_replicas'), factor: v.custom<number>(isReplicationFactor) }),
  v.object({ type: v.literal('split_partition'), partition: field.partitionId }),
  v.object({ type: v.literal('set_partitions'), ...partitioningChangeSchema.entries }),
  /** `partition` is the parent or the child of one split. Without it, all splits are cancelled. */
  v.object({ type: v.literal('cancel_splits'), partition: v.optional(field.nullAsUndefined(field.partitionId)) }),
  v.object({ type: v.literal('rebalance') }),
]);
export type ClusterChange = Infer<typeof clusterChangeSchema>;

export interface ChangeOptions {
  /** Returns the plan without changing anything. */
  readonly dryRun: boolean;
  /** On the monotonic clock. */
  readonly deadlineAt: number;
}

/** Moves one replica between nodes. Without `from` it adds a replica, and without `to` it removes one. */
const plannedMoveSchema = v.object({
  partition: field.partitionId,
  from: field.orUndefined(field.nodeId),
  to: field.orUndefined(field.nodeId),
  /** The size of the partition's keys and values, if known. */
  bytes: field.count,
});
export type PlannedMove = Infer<typeof plannedMoveSchema>;

const plannedSplitSchema = v.object({
  partition: field.partitionId,
  /** The id that the new partition is expected to get. */
  child: field.partitionId,
  /** An estimate of the keys and values that are copied. */
  bytes: field.count,
});
export type PlannedSplit = Infer<typeof plannedSplitSchema>;

const zoneSurvivalSchema = v.object({
  zone: v.string(),
  down: v.boolean(),
  mayFail: v.boolean(),
  stops: v.object({ partitions: field.count, metadata: v.boolean() }),
});

export const survivalSchema: Schema<SurvivalReport> = v.object({
  nodes: v.union([field.count, v.literal(-1)]),
  zones: v.array(zoneSurvivalSchema),
  summary: v.string(),
});

const planSchema = v.object({
  moves: v.array(plannedMoveSchema),
  /** The number of replicas that move. */
  replicas: field.count,
  bytes: field.count,
  /** The fraction of all replicas that this plan moves, and the least that any plan must move. Both 0 to 1. */
  fraction: field.float,
  ideal: field.float,
  /** Warnings for the operator about reduced safety during or after the change. */
  risks: field.texts,
  /** Only for a change of the partitions: the splits that it starts, or those that it cancels. */
  splits: field.lenient(v.array(plannedSplitSchema)),
  /** Once the moves have finished. Only for a change that places replicas. */
  survival: field.lenient(survivalSchema),
});
export type PlanSummary = Infer<typeof planSchema>;

export const changeOutcomeSchema = v.variant('type', [
  v.object({ type: v.literal('accepted'), plan: planSchema }),
  /** Nothing was started, and `detail` says why. With `mayPass`, the same change may be accepted later. */
  v.object({ type: v.literal('refused'), detail: v.string(), mayPass: field.mark }),
  v.object({ type: v.literal('not_found'), detail: v.string() }),
  /** The metadata group has no leader. Nothing was started. */
  v.object({ type: v.literal('no_leader'), detail: v.string() }),
  v.object({ type: v.literal('unknown'), detail: v.string() }),
]);

export type ClusterChangeOutcome =
  | Infer<typeof changeOutcomeSchema>
  /** The node that takes the request decides this, so it never travels. */
  | { readonly type: 'feature_not_enabled'; readonly detail: string };

/** The current step of a move. `record` is the last. */
export type MoveStep = ResponseBody<'operations'>['operations'][number]['step'];

const operationSchema = v.object({
  partition: field.partitionId,
  reason: field.anyName<MoveReason>(),
  from: field.nodeIds,
  to: field.nodeIds,
  step: field.anyName<MoveStep>(),
  /** How far the new replicas have caught up, 0 to 1. */
  progress: field.float,
  /** The number of entries that the new replicas lack. */
  lag: field.count,
  /** When the move was decided, in ms since 1970. */
  sinceMs: field.count,
  /** Why the move is stalled, for the operator. */
  blockedBy: field.orUndefined(v.string()),
});
export type OperationStatus = Infer<typeof operationSchema>;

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
const blockReasonSchema = v.object({
  cause: field.anyName<WaitCause>(),
  /** A clause, like "n4 is low on disk space". */
  detail: v.string(),
  /** One or more sentences. */
  remedy: v.string(),
});
export type BlockReason = Infer<typeof blockReasonSchema>;

/** A cluster change that is getting nowhere. A controller of a later release may add types and causes. */
const waitingChangeSchema = v.object({
  type: field.anyName<'drain' | 'removal' | 'join' | 'repair' | 'replicas' | 'move' | 'split'>(),
  /** Names the change, like "the drain of n2". */
  subject: v.string(),
  ...blockReasonSchema.entries,
  partitions: v.array(field.partitionId),
  /** The node that drains, is removed or joins. */
  node: field.lenient(field.nodeId),
});
export type WaitingChange = Infer<typeof waitingChangeSchema>;

const splitOperationSchema = v.object({
  partition: field.partitionId,
  child: field.partitionId,
  step: v.picklist(['copy', 'prune']),
  /** Of the step, 0 to 1. */
  progress: field.float,
  /** When the split was decided, in ms since 1970. */
  sinceMs: field.count,
  blockedBy: field.orUndefined(v.string()),
  /** Writes to the moving keys are being slowed, so that the copy can catch up. */
  slowsWrites: field.mark,
});
export type SplitOperation = Infer<typeof splitOperationSchema>;

const abandonedSplitSchema = v.object({
  partition: field.partitionId,
  child: field.partitionId,
  cause: v.custom<AbandonCause>(isAbandonCause),
  /** In ms since 1970. */
  atMs: field.count,
});
export type AbandonedSplit = Infer<typeof abandonedSplitSchema>;

const partitioningStatusSchema = v.object({
  /** The partitions that serve keys. */
  count: field.count,
  target: field.count,
  auto: v.boolean(),
  /** Why a split that is due has not begun. */
  blockedBy: field.orUndefined(v.string()),
  /** Describes a split that is postponed on purpose, or says why more nodes cause none. It is not a fault. */
  notice: field.orUndefined(v.string()),
  splits: v.array(splitOperationSchema),
  /** Those of the last hour. Undefined if there are none. */
  abandoned: field.lenient(v.array(abandonedSplitSchema)),
});
export type PartitioningStatus = Infer<typeof partitioningStatusSchema>;

export const operationsSchema = v.object({
  operations: v.array(operationSchema),
  /** This field and the next are undefined if a peer's report of them is malformed. */
  partitioning: field.orUndefined(partitioningStatusSchema),
  waiting: field.lenient(v.array(waitingChangeSchema)),
});
export type Operations = Infer<typeof operationsSchema>;

export type OperationsOutcome =
  | ({ readonly type: 'operations' } & Operations)
  | { readonly type: 'no_leader'; readonly detail: string };
