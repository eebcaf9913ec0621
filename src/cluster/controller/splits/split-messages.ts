/** Decodes the parts of the controller's calls that concern splits. Each returns undefined if it is malformed. */
import { partitionsMax } from '../../../base/replication.ts';
import { decodeAll, fieldsOf, isCount, type Fields } from '../../../base/shapes.ts';
import { isAbandonCause } from '../../../core/kv/range-record.ts';
import { isPartitionId } from '../../../network/rpc/shapes.ts';
import type {
  AbandonedSplit,
  PartitioningChange,
  PartitioningStatus,
  PlannedSplit,
  SplitOperation,
} from '../../admin/change-types.ts';

export function decodePartitioningChange({ count, auto }: Fields): PartitioningChange | undefined {
  const isValid = count === undefined || (isCount(count) && count >= 1 && count <= partitionsMax);
  return isValid && (auto === undefined || typeof auto === 'boolean') ? { count, auto } : undefined;
}

export function decodePlannedSplits(splits: unknown): readonly PlannedSplit[] | undefined {
  return decodeAll(splits, (split) => {
    const { partition, child, bytes } = fieldsOf(split);
    return isPartitionId(partition) && isPartitionId(child) && isCount(bytes) ? { partition, child, bytes } : undefined;
  });
}

export function decodePartitioning(partitioning: unknown): PartitioningStatus | undefined {
  const { count, target, auto, blockedBy, notice, splits: encoded } = fieldsOf(partitioning);
  const splits = decodeAll(encoded, decodeSplit);
  if (!isCount(count) || !isCount(target) || typeof auto !== 'boolean' || splits === undefined) return undefined;
  const abandoned = decodeAll(fieldsOf(partitioning)['abandoned'], decodeAbandoned);
  return {
    count,
    target,
    auto,
    blockedBy: textOf(blockedBy),
    notice: textOf(notice),
    splits,
    ...(abandoned && { abandoned }),
  };
}

function decodeSplit(split: unknown): SplitOperation | undefined {
  const { partition, child, step, progress, sinceMs, blockedBy, slowsWrites } = fieldsOf(split);
  if (!isPartitionId(partition) || !isPartitionId(child) || (step !== 'copy' && step !== 'prune')) return undefined;
  if (typeof progress !== 'number' || !isCount(sinceMs)) return undefined;
  return {
    partition,
    child,
    step,
    progress,
    sinceMs,
    blockedBy: textOf(blockedBy),
    ...(slowsWrites === true && { slowsWrites }),
  };
}

function decodeAbandoned(split: unknown): AbandonedSplit | undefined {
  const { partition, child, cause, atMs } = fieldsOf(split);
  const isValid = isPartitionId(partition) && isPartitionId(child) && isAbandonCause(cause) && isCount(atMs);
  return isValid ? { partition, child, cause, atMs } : undefined;
}

function textOf(value: unknown): string | undefined {
  return typeof value === 'string' ? value : undefined;
}
