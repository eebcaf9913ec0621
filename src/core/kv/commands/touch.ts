/**
 * Gives a key a new TTL. The value and its version stay, so there is no watch event. An expired key is absent and is
 * never revived. Encoding: an operation head with a TTL.
 */
import { CommandFormatError } from '../byte-reader.ts';
import { conditionFailed, conditionsHold } from '../conditions.ts';
import { headBytes, readHead, writeHead, type OperationHead } from '../operation-head.ts';
import { onOwnKey, ownKey, type OperationSpec } from './spec.ts';

export interface TouchOperation extends OperationHead {
  readonly type: 'touch';
}

/**
 * The expiry time is stored with the value, so a touch rewrites the value. Once an entry has rewritten this much, its
 * further touches are rejected: a few kilobytes of log must not cause gigabytes of writes. Part of the format.
 */
export const touchedBytesMax = 4 * 1024 * 1024;

export const touch: OperationSpec<TouchOperation> = {
  code: 5,
  bytes: headBytes,
  write: writeHead,
  read(reader) {
    const head = readHead(reader);
    if (head.ttlMs === 0) throw new CommandFormatError('a touch without a time to live');
    reader.end('a touch');
    return { type: 'touch', ...head };
  },
  keys: ownKey,
  // The old record takes space until a compaction drops it.
  grows: () => true,
  implies: onOwnKey('none'),
  apply(entry, { key, ttlMs, conditions }) {
    const header = entry.header(key);
    if (!conditionsHold(conditions, header)) return conditionFailed(header);
    if (header !== undefined && entry.rewrittenBytes >= touchedBytesMax * entry.limitFactor) {
      return { type: 'rejected', reason: 'touches_too_large' };
    }
    const current = entry.record(key);
    if (current === undefined) return { type: 'not_found' };
    const expiresAt = entry.expiryAfter(ttlMs);
    entry.rewrite(key, { ...current, expiresAt });
    return { type: 'put', revision: current.revision, generation: current.generation, created: false, expiresAt };
  },
};
