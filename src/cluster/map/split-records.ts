/** The metadata records of splits, and the partitions that follow from them. Written from feature level 5 on. */
import { fieldsOf, isCount, type Fields } from '../../base/shapes.ts';
import { isAbandonCause, type AbandonCause, type HashRange } from '../../core/kv/range-record.ts';
import type { NodeId, PartitionId, ReplicaDescriptor } from '../../core/ports/ids.ts';
import { isNodeId, isPartitionId } from '../../network/rpc/shapes.ts';
import type { PartitionDescriptor } from './descriptors.ts';
import { toReplicas } from './replica-lists.ts';

/**
 * `copy`: the parent still owns the range. `prune`: the child does, and the parent still stores its rows. `abandoned`
 * follows only `copy`, and needs feature level 6: the parent keeps the range, and the child no longer exists.
 */
export const splitPhases = ['copy', 'prune', 'done', 'abandoned'] as const;
export type SplitPhase = (typeof splitPhases)[number];

/** It is never deleted: it is to the child what the bootstrap map is to the first partitions. */
export interface SplitRecord extends HashRange {
  readonly child: PartitionId;
  readonly parent: PartitionId;
  /** The parent's generation, which the child continues. */
  readonly incarnation: number;
  /** The child's initial voters. */
  readonly replicas: readonly ReplicaDescriptor[];
  readonly preferredLeader: NodeId;
  /** It only moves forward, and may lag behind the parent's log. */
  readonly phase: SplitPhase;
  /** Wall time in ms since 1970, for display only. */
  readonly sinceMs: number;
  /** Why and when the split was abandoned, if it was. */
  readonly cause?: AbandonCause;
  readonly abandonedAtMs?: number;
}

/** What an operator has asked for, and what `auto` has decided. Without this record, the bootstrap list applies. */
export interface PartitioningRecord {
  /** The cluster splits until it has at least this many partitions. */
  readonly count: number;
  readonly auto: boolean;
  /** The count that `auto` has adopted for the nodes. */
  readonly autoCount?: number | undefined;
  /** The least size at which `auto` splits a partition, if that is above the default. */
  readonly autoBytes?: number | undefined;
  /** Written from feature level 6 on. */
  readonly pause?: SplitPause | undefined;
  /** Replicas are kept in teams. Written at any feature level. */
  readonly teams?: boolean;
}

/** After a split was abandoned, the cluster starts none by itself for a while. */
export interface SplitPause {
  readonly cause: AbandonCause;
  /** Wall time in ms since 1970. */
  readonly sinceMs: number;
}

export const partitioningKey = Buffer.from('partitioning/wanted');

export function toPartitioningRecord({
  count,
  auto,
  autoCount,
  autoBytes,
  pause,
  teams,
}: Fields): PartitioningRecord | undefined {
  if (!isCount(count) || typeof auto !== 'boolean') return undefined;
  const { cause, sinceMs } = fieldsOf(pause);
  return {
    count,
    auto,
    ...(isCount(autoCount) && { autoCount }),
    ...(isCount(autoBytes) && { autoBytes }),
    ...(isAbandonCause(cause) && isCount(sinceMs) && { pause: { cause, sinceMs } }),
    ...(teams === true && { teams }),
  };
}

export function splitKey(child: PartitionId): Buffer {
  return Buffer.from(`split/${child}`);
}

function isSplitPhase(value: unknown): value is SplitPhase {
  return splitPhases.some((phase) => phase === value);
}

export function toSplitRecord(fields: Fields): SplitRecord | undefined {
  const { child, parent, from, to, incarnation, preferredLeader, phase, sinceMs, cause, abandonedAtMs } = fields;
  const replicas = toReplicas(fields['replicas']);
  if (!isPartitionId(child) || !isPartitionId(parent) || parent >= child) return undefined;
  if (!isCount(from) || !isCount(to) || !isCount(incarnation) || !isCount(sinceMs)) return undefined;
  if (replicas === undefined || !isNodeId(preferredLeader) || !isSplitPhase(phase)) return undefined;
  const ending = isAbandonCause(cause) && isCount(abandonedAtMs) && { cause, abandonedAtMs };
  return { child, parent, from, to, incarnation, replicas, preferredLeader, phase, sinceMs, ...ending };
}

/** The child as it was created. */
export function childOf(record: SplitRecord): PartitionDescriptor {
  const { child: id, parent, from, to, incarnation, replicas, preferredLeader } = record;
  return { id, from, to, epoch: 1, generation: incarnation, replicas, preferredLeader, parent };
}

/** Takes partitions as they were created, and returns them by range, each without what its children have taken. */
export function narrowed(partitions: readonly PartitionDescriptor[]): readonly PartitionDescriptor[] {
  const splits = new Map<PartitionId | undefined, number>();
  for (const { parent } of partitions) splits.set(parent, (splits.get(parent) ?? 0) + 1);
  const sorted = partitions.toSorted((one, other) => one.from - other.from);
  return sorted.map((partition, at) => {
    const count = splits.get(partition.id);
    const next = sorted[at + 1];
    return count === undefined || next === undefined ? partition : { ...partition, to: next.from - 1, splits: count };
  });
}
