/** Reads a key and a lease from a replica's applied state, which is committed but may be outdated. */
import type { LeaseId, LeaseRecord } from '../../../core/kv/leases.ts';
import { ownsKey, type RangeRecord } from '../../../core/kv/range-record.ts';
import { isRestoring } from '../../../core/kv/restore-record.ts';
import { revisionOf } from '../../../core/kv/revision.ts';
import { isExpired, type RecordHeader, type StateReader } from '../../../core/kv/types.ts';
import type { ChangePoint } from '../change-log.ts';

export interface AppliedRead {
  readonly header: RecordHeader | undefined;
  readonly lease: LeaseRecord | undefined;
  readonly generation: number;
  /** The revision of the last applied entry. */
  readonly revision: number;
  readonly logTime: number;
}

/** Undefined while a restore, a transaction or a split keeps the key from being read. */
export function readApplied(
  state: StateReader,
  { generation, index, logTime, range }: ChangePoint & { readonly logTime: number; readonly range: RangeRecord },
  key: Uint8Array,
  lease: LeaseId,
): AppliedRead | undefined {
  if (!ownsKey(range, key) || isRestoring(state.restoreRecord()) || state.transactions().isLocked(key))
    return undefined;
  const stored = state.header(key);
  const header = stored === undefined || isExpired(stored, logTime) ? undefined : stored;
  const revision = revisionOf(generation, range.revisionBase + index);
  return { header, lease: state.lease(lease), generation, revision, logTime };
}
