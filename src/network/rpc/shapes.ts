/** Type guards for peer payloads, which arrive as arbitrary msgpack values. */
import { fieldsOf, isCount, type Fields } from '../../base/shapes.ts';
import type { BetweenReplicas, LeaderHint, NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { ReplicaId, Term } from '../../core/raft/types.ts';

export function isBytes(value: unknown): value is Uint8Array {
  return value instanceof Uint8Array;
}

export function isBytesUpTo(value: unknown, bytesMax: number): value is Uint8Array {
  return isBytes(value) && value.length <= bytesMax;
}

export function isTerm(value: unknown): value is Term {
  return isCount(value);
}

export function isPartitionId(value: unknown): value is PartitionId {
  return isCount(value) && value <= 0xffff_ffff;
}

export function isReplicaId(value: unknown): value is ReplicaId {
  return isFrom1To(0xffff_ffff, value);
}

const nodeIdPattern = /^[A-Za-z0-9._-]{1,64}$/;

export function isNodeId(value: unknown): value is NodeId {
  return typeof value === 'string' && nodeIdPattern.test(value);
}

export function decodeLeaderHint(hint: unknown): LeaderHint | undefined {
  const { nodeId, term } = fieldsOf(hint);
  return isNodeId(nodeId) && isTerm(term) ? { nodeId, term } : undefined;
}

export function isBetweenReplicas(value: unknown): value is Fields & BetweenReplicas {
  const { partition, from, to, term, index } = fieldsOf(value);
  if (!isCount(partition) || partition >= 0xffff_ffff) return false;
  if (!isReplicaId(from) || !isReplicaId(to)) return false;
  return isFrom1To(Number.MAX_SAFE_INTEGER, term) && isFrom1To(Number.MAX_SAFE_INTEGER, index);
}

/** Drops any other fields that the peer sent. */
export function idOf({ partition, from, to, term, index }: BetweenReplicas): BetweenReplicas {
  return { partition, from, to, term, index };
}

function isFrom1To(max: number, value: unknown): boolean {
  return isCount(value) && value >= 1 && value <= max;
}
