/**
 * Adds to a counter, stored as a signed 64-bit integer in decimal text. An absent key counts as 0. The TTL applies only
 * when the counter is created. Encoding: operation head | i64 amount.
 */
import { asBuffer } from '../../../base/bytes.ts';
import { conditionFailed, conditionsHold } from '../conditions.ts';
import { headBytes, readHead, writeHead, type OperationHead } from '../operation-head.ts';
import { onOwnKey, ownKey, type OperationSpec } from './spec.ts';

export interface IncrementOperation extends OperationHead {
  readonly type: 'increment';
  /** A signed 64-bit integer. */
  readonly by: bigint;
  /** An existing key stays attached to its lease. Needs the feature `incrementKeepLease`. */
  readonly keepLease?: true;
}

/** In the flags of the head, as for a put. */
const keepLeaseFlag = 32;

/** What counts as an integer is part of the format. A value written with `echo`, which ends in a newline, does. */
const integerPattern = /^[ \t\r\n]*[+-]?[0-9]+[ \t\r\n]*$/;
/** Longer values are rejected without being loaded. */
const integerBytesMax = 64;
const counterContentType = 'text/plain; charset=utf-8';

export const increment: OperationSpec<IncrementOperation> = {
  code: 4,
  bytes: (operation) => headBytes(operation) + 8,
  write(body, from, operation) {
    const at = writeHead(body, from, operation);
    if (operation.keepLease === true) body[from + 1] = body.readUInt8(from + 1) | keepLeaseFlag;
    return body.writeBigInt64BE(operation.by, at);
  },
  read(reader) {
    const flags = reader.u8();
    const head = readHead(reader, flags & ~keepLeaseFlag);
    const by = reader.bytes(8).readBigInt64BE();
    reader.end('an increment');
    const operation = { type: 'increment', ...head, by } as const;
    return flags & keepLeaseFlag ? { ...operation, keepLease: true } : operation;
  },
  keys: ownKey,
  grows: () => true,
  // The new value is not in the entry, so it goes into a change record.
  implies: onOwnKey('none'),
  apply(entry, { key, by, ttlMs, conditions, keepLease }) {
    const header = entry.header(key);
    if (!conditionsHold(conditions, header)) return conditionFailed(header);
    if (entry.valueBytes(key) > integerBytesMax) return { type: 'rejected', reason: 'not_an_integer' };
    const current = entry.record(key);
    const text = current === undefined ? '0' : asBuffer(current.value).toString('latin1');
    if (!integerPattern.test(text)) return { type: 'rejected', reason: 'not_an_integer' };
    const before = BigInt(text);
    if (!isInt64(before) || !isInt64(before + by)) return { type: 'rejected', reason: 'integer_overflow' };
    const record = {
      value: Buffer.from(String(before + by), 'latin1'),
      contentType: current?.contentType ?? counterContentType,
      revision: entry.revision,
      generation: entry.generation,
      expiresAt: current?.expiresAt ?? entry.expiryAfter(ttlMs),
    };
    // A kept lease may have ended, which is safe for the same reason as in a put.
    entry.put(key, record, keepLease === true ? entry.leaseOf(key) : undefined);
    return { type: 'value', record };
  },
};

function isInt64(value: bigint): boolean {
  return BigInt.asIntN(64, value) === value;
}
