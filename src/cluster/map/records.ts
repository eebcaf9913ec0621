/**
 * The JSON records of the metadata group: one for each node, each partition whose members have changed, each unfinished
 * move, and each cluster-wide setting. Where there is no record, the bootstrap map applies. The metadata leader writes
 * them in transactions that compare the revisions it has read.
 */
import { isReplicationFactor } from '../../topology/replication.ts';
import type { ReplicaId } from '../../core/raft/types.ts';
import type { NodeId, PartitionId, ReplicaDescriptor } from '../../core/ports/ids.ts';
import { decodeAll, fieldsOf, isCount, isFields, isListOf, type Fields } from '../../base/shapes.ts';
import { isNodeId, isPartitionId } from '../../network/rpc/shapes.ts';
import { decodePolicy, type Policy } from './policy.ts';
import type { NodeDescriptor } from './descriptors.ts';
import { toReplicas } from './replica-lists.ts';
import {
  partitioningKey,
  splitKey,
  toPartitioningRecord,
  toSplitRecord,
  type PartitioningRecord,
  type SplitRecord,
} from './split-records.ts';
import type { ResponseBody } from '../../api/schemas.ts';

/** The metadata group is an ordinary Raft group that holds no user keys. */
export const metadataPartition = 0 as PartitionId;

/**
 * `joining`: registered, but not approved yet. `draining`: its replicas are being moved away. `removed`: no longer a
 * member. Reachability is not recorded.
 */
export type NodeStanding = 'joining' | 'up' | 'draining' | 'removed';

export interface NodeRecord extends NodeDescriptor {
  /** The node's relative share of replicas. Greater than 0, and normally 1. */
  readonly weight: number;
  readonly standing: NodeStanding;
  /**
   * Numbers the node's memberships from 0: each rejoin with an empty directory begins a new one. Each has its own range
   * of start counts, above those of the previous one (`baseStartCount`), so peers cannot mistake a wiped node for a stale
   * copy of its directory, or the reverse.
   */
  readonly stay: number;
  /** The start that may be approved: its nonce while `joining`, `anyStart` or empty while `removed`, else empty. */
  readonly nonce: string;
}

export interface PartitionRecord {
  readonly id: PartitionId;
  /** Increases with every membership change. It is 1 in the bootstrap map. */
  readonly epoch: number;
  /** The generation, copied from the group's configuration. 1 until a forced recovery or a restore. */
  /** The partition's generation, under its stored name. */
  readonly incarnation: number;
  readonly replicas: readonly ReplicaDescriptor[];
  /** The node that should lead, to keep leaders balanced. */
  readonly preferredLeader: NodeId;
}

export interface RevokedCertificate {
  readonly serial: string;
  /** The member that used it when it was revoked, if one did. */
  readonly nodeId: NodeId | null;
  /** In ms since 1970. */
  readonly revokedAtMs: number;
}

/** `join` and `balance` rebalance, `repair` restores the replication factor, and `purge` removes a lost replica. */
export type MoveReason = ResponseBody<'operations'>['operations'][number]['reason'];

/** The target nodes of a partition. Progress is not stored, but derived from the group's configuration. */
export interface MoveRecord {
  readonly partition: PartitionId;
  readonly target: readonly NodeId[];
  readonly reason: MoveReason;
  /** Wall time in ms since 1970, for display only. */
  readonly sinceMs: number;
}

/** Exists while a rebalance is in progress, first of replicas and then of leaders. */
export interface BalanceRecord {
  /** Wall time in ms since 1970, for display only. */
  readonly sinceMs: number;
}

/** The members whose replicas are rebuilt elsewhere, because they have been down for too long. */
export interface LostRecord {
  readonly nodes: readonly NodeId[];
}

/** The newest raise of the feature level. A cluster that has stayed at its initial level has none. */
export interface LevelRecord {
  readonly level: number;
  readonly phase: 'raising' | 'active';
}

/** The number of replicas that each group should have. Without this record, the bootstrap factor applies. */
export interface ReplicationRecord {
  readonly factor: number;
}

/** The node certificates that members refuse. It only grows. */
export interface RevocationsRecord {
  readonly certificates: readonly RevokedCertificate[];
}

export type MetadataRecord =
  | { readonly type: 'revocations'; readonly record: RevocationsRecord }
  | { readonly type: 'replication'; readonly record: ReplicationRecord }
  | { readonly type: 'level'; readonly record: LevelRecord }
  | { readonly type: 'policy'; readonly record: Policy }
  | { readonly type: 'node'; readonly record: NodeRecord }
  | { readonly type: 'partition'; readonly record: PartitionRecord }
  | { readonly type: 'split'; readonly record: SplitRecord }
  | { readonly type: 'partitioning'; readonly record: PartitioningRecord }
  | { readonly type: 'move'; readonly record: MoveRecord }
  | { readonly type: 'lost'; readonly record: LostRecord }
  | { readonly type: 'balance'; readonly record: BalanceRecord };

export interface Revised<T> {
  readonly record: T;
  readonly revision: number;
}

/** Some or all of the records that make up the partition map. */
export interface MapChange {
  readonly nodes: readonly Revised<NodeRecord>[];
  readonly partitions: readonly Revised<PartitionRecord>[];
  /** Absent if there are none. */
  readonly splits?: readonly Revised<SplitRecord>[];
  readonly replication?: Revised<ReplicationRecord>;
  readonly revocations?: Revised<RevocationsRecord>;
}

const startsPerMembership = 2 ** 20;

/** The base start count of a membership. It exceeds those of earlier ones, assuming fewer than 2^20 starts in each. */
export function baseStartCount(membership: number): number {
  return membership * startsPerMembership;
}

/** The membership to which a start belongs. */
export function membershipOf(startCount: number): number {
  return Math.floor(startCount / startsPerMembership);
}

/** Replaces the nonce of a node that was declared lost, so that no start from its earlier memberships is accepted. */
export const givenUpNonce = 'f'.repeat(32);

/** Lets a removed node join again. It is stored as the nonce of the node's record. */
export const anyStart = '*';

/** Whether a removed node may join again: an administrator has readmitted it, or a forced recovery removed it. */
export function mayReturn({ standing, nonce }: NodeRecord): boolean {
  return standing === 'removed' && nonce === anyStart;
}

export function nodeKey(nodeId: NodeId): Buffer {
  return Buffer.from(`node/${nodeId}`);
}

export function partitionKey(partition: PartitionId): Buffer {
  return Buffer.from(`partition/${partition}`);
}

export function moveKey(partition: PartitionId): Buffer {
  return Buffer.from(`move/${partition}`);
}

const balanceKey = Buffer.from('balance/wanted');
const lostKey = Buffer.from('lost/nodes');
const replicationKey = Buffer.from('replication/factor');
const revocationsKey = Buffer.from('revocations/certificates');
export const levelKey = Buffer.from('level/cluster');
export const policyKey = Buffer.from('auth/policy');

export function keyOfRecord({ type, record }: MetadataRecord): Buffer {
  switch (type) {
    case 'node':
      return nodeKey(record.nodeId);
    case 'partition':
      return partitionKey(record.id);
    case 'split':
      return splitKey(record.child);
    case 'partitioning':
      return partitioningKey;
    case 'move':
      return moveKey(record.partition);
    case 'lost':
      return lostKey;
    case 'balance':
      return balanceKey;
    case 'replication':
      return replicationKey;
    case 'revocations':
      return revocationsKey;
    case 'level':
      return levelKey;
    case 'policy':
      return policyKey;
  }
}

export function encodeRecord({ record }: MetadataRecord): Buffer {
  return Buffer.from(JSON.stringify(record));
}

/** This version cannot decode a record, because it is older than the node that wrote it. */
export class MetadataFormatError extends Error {
  override readonly name = 'MetadataFormatError';
}

/** Undefined for an unknown kind of record. Ignores unknown fields. Throws a MetadataFormatError if malformed. */
export function decodeRecord(key: Uint8Array, value: Uint8Array): MetadataRecord | undefined {
  const name = Buffer.from(key).toString();
  const [kind = ''] = name.split('/', 1);
  const decode = decoders.get(kind);
  if (decode === undefined) return undefined;
  const record = decode(parse(value));
  if (record === undefined || keyOfRecord(record).compare(key) !== 0) {
    throw new MetadataFormatError(`this version cannot decode the metadata record ${JSON.stringify(name)}`);
  }
  return record;
}

const decoders: ReadonlyMap<string, (fields: Fields) => MetadataRecord | undefined> = new Map([
  ['node', (fields) => tagged('node', toNodeRecord(fields))],
  ['partition', (fields) => tagged('partition', toPartitionRecord(fields))],
  ['split', (fields) => tagged('split', toSplitRecord(fields))],
  ['partitioning', (fields) => tagged('partitioning', toPartitioningRecord(fields))],
  ['move', (fields) => tagged('move', toMoveRecord(fields))],
  ['level', (fields) => tagged('level', toLevelRecord(fields))],
  ['replication', (fields) => tagged('replication', toReplicationRecord(fields))],
  ['revocations', (fields) => tagged('revocations', toRevocationsRecord(fields))],
  ['auth', (fields) => tagged('policy', decodePolicy(fields))],
  ['lost', ({ nodes }) => tagged('lost', isListOf(nodes, isNodeId) ? { nodes } : undefined)],
  ['balance', ({ sinceMs }) => tagged('balance', isCount(sinceMs) ? { sinceMs } : undefined)],
]);

function tagged<Type extends MetadataRecord['type']>(
  type: Type,
  record: Extract<MetadataRecord, { type: Type }>['record'] | undefined,
): MetadataRecord | undefined {
  return record === undefined ? undefined : ({ type, record } as MetadataRecord);
}

function parse(value: Uint8Array): Fields {
  try {
    const parsed: unknown = JSON.parse(Buffer.from(value).toString());
    return isFields(parsed) ? parsed : {};
  } catch {
    return {};
  }
}

const standings: readonly unknown[] = ['joining', 'up', 'draining', 'removed'] satisfies readonly NodeStanding[];
const reasons: readonly unknown[] = [
  'join',
  'drain',
  'replace',
  'repair',
  'balance',
  'purge',
] satisfies readonly MoveReason[];

function toNodeRecord(fields: Fields): NodeRecord | undefined {
  const { nodeId, http, peer, labels, weight, standing, stay, nonce } = fields;
  if (!isNodeId(nodeId) || typeof http !== 'string' || typeof peer !== 'string' || !isLabels(labels)) return undefined;
  if (typeof weight !== 'number' || !(weight > 0) || !standings.includes(standing)) return undefined;
  if (!isCount(stay) || typeof nonce !== 'string') return undefined;
  return { nodeId, http, peer, labels, weight, standing: standing as NodeStanding, stay, nonce };
}

function isLabels(value: unknown): value is Readonly<Record<string, string>> {
  return isFields(value) && Object.values(value).every((label) => typeof label === 'string');
}

function toPartitionRecord(fields: Fields): PartitionRecord | undefined {
  // Records that predate forced recovery have no generation.
  const { id, epoch, incarnation = 1, preferredLeader } = fields;
  if (!isPartitionId(id) || !isCount(epoch) || !isCount(incarnation) || !isNodeId(preferredLeader)) return undefined;
  const replicas = toReplicas(fields['replicas']);
  return replicas && { id, epoch, incarnation, replicas, preferredLeader };
}

function toLevelRecord({ level, phase }: Fields): LevelRecord | undefined {
  return isCount(level) && (phase === 'raising' || phase === 'active') ? { level, phase } : undefined;
}

function toReplicationRecord({ factor }: Fields): ReplicationRecord | undefined {
  return isReplicationFactor(factor) ? { factor } : undefined;
}

function toRevocationsRecord({ certificates }: Fields): RevocationsRecord | undefined {
  return Array.isArray(certificates) && certificates.every(isRevoked) ? { certificates } : undefined;
}

function isRevoked(value: unknown): value is RevokedCertificate {
  const { serial, nodeId, revokedAtMs } = fieldsOf(value);
  return typeof serial === 'string' && (nodeId === null || isNodeId(nodeId)) && isCount(revokedAtMs);
}

function toMoveRecord(fields: Fields): MoveRecord | undefined {
  const { partition, target, reason, sinceMs } = fields;
  if (!isPartitionId(partition) || !Array.isArray(target) || !target.every(isNodeId)) return undefined;
  if (!reasons.includes(reason) || !isCount(sinceMs)) return undefined;
  return { partition, target, reason: reason as MoveReason, sinceMs };
}

/** Encodes plain values, suitable for both peer messages (MessagePack) and the node's stored map (JSON). */
export function encodeMapChange({ nodes, partitions, splits, replication, revocations }: MapChange): Fields {
  return {
    nodes,
    partitions,
    ...(splits && { splits }),
    ...(replication && { replication }),
    ...(revocations && { revocations }),
  };
}

export function decodeMapChange(payload: unknown): MapChange | undefined {
  if (!isFields(payload)) return undefined;
  const nodes = decodeList(payload['nodes'], toNodeRecord);
  const partitions = decodeList(payload['partitions'], toPartitionRecord);
  if (nodes === undefined || partitions === undefined) return undefined;
  const replication = decodeRevised(payload['replication'], toReplicationRecord);
  const revocations = decodeRevised(payload['revocations'], toRevocationsRecord);
  if (replication === undefined && payload['replication'] !== undefined) return undefined;
  if (revocations === undefined && payload['revocations'] !== undefined) return undefined;
  const splits = decodeList(payload['splits'], toSplitRecord);
  if (splits === undefined && payload['splits'] !== undefined) return undefined;
  return {
    nodes,
    partitions,
    ...(splits && { splits }),
    ...(replication && { replication }),
    ...(revocations && { revocations }),
  };
}

function decodeList<T>(list: unknown, toRecord: (fields: Fields) => T | undefined): readonly Revised<T>[] | undefined {
  return decodeAll(list, (item) => decodeRevised(item, toRecord));
}

function decodeRevised<T>(item: unknown, toRecord: (fields: Fields) => T | undefined): Revised<T> | undefined {
  if (!isFields(item) || !isFields(item['record']) || !isCount(item['revision'])) return undefined;
  const record = toRecord(item['record']);
  return record === undefined ? undefined : { record, revision: item['revision'] };
}

/** Converts members of a Raft configuration to the form that the partition map uses. */
export function replicasOf(
  ids: readonly ReplicaId[],
  hosts: ReadonlyMap<ReplicaId, string>,
): readonly ReplicaDescriptor[] {
  return ids.map((replicaId) => ({ replicaId, nodeId: (hosts.get(replicaId) ?? '') as NodeId }));
}
