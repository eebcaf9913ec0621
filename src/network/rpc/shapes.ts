/** Type guards for peer payloads, which arrive as arbitrary msgpack values. */
import { fieldsOf, isCount } from '../../base/shapes.ts';
import type { BetweenReplicas, LeaderHint, NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { Term } from '../../core/raft/types.ts';

export function isBytes(value: unknown): value is Uint8Array {
  return value instanceof Uint8Array;
}

export function isTerm(value: unknown): value is Term {
  return isCount(value);
}

export function isPartitionId(value: unknown): value is PartitionId {
  return isCount(value) && value <= 0xffff_ffff;
}

const nodeIdPattern = /^[A-Za-z0-9._-]{1,64}$/;

export function isNodeId(value: unknown): value is NodeId {
  return typeof value === 'string' && nodeIdPattern.test(value);
}

export function decodeLeaderHint(hint: unknown): LeaderHint | undefined {
  const { nodeId, term } = fieldsOf(hint);
  return isNodeId(nodeId) && isTerm(term) ? { nodeId, term } : undefined;
}

/** Drops the other fields of a request. */
export function idOf({ partition, from, to, term, index }: BetweenReplicas): BetweenReplicas {
  return { partition, from, to, term, index };
}
