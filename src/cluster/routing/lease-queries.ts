/** Checks a forwarded read of lease records, which travels as its plain fields. */
import type { LeaseId, LeaseQuery } from '../../core/kv/leases.ts';
import { isCount, isFields } from '../../base/shapes.ts';
import { isPartitionId } from '../../network/rpc/shapes.ts';

export function decodeLeaseQuery(query: unknown): LeaseQuery | undefined {
  if (!isFields(query)) return undefined;
  const { type, ids, after, limit, includeObsolete } = query;
  if (type === 'list') return isCount(after) && isCount(limit) && limit > 0 ? { type, after, limit } : undefined;
  if (!Array.isArray(ids) || !ids.every(isLeaseId)) return undefined;
  if (type === 'records') return { type, ids };
  return type === 'keys' && typeof includeObsolete === 'boolean' ? { type, ids, includeObsolete } : undefined;
}

export function isLeaseId(id: unknown): id is LeaseId {
  return isFields(id) && isPartitionId(id.home) && isCount(id.revision);
}
