/**
 * Stores a value. Encoding: operation head | lease id, if flagged | u16 content type length | content type, UTF-8 |
 * value, to the end.
 */
import { writeU16 } from '../../../base/bytes.ts';
import { conditionFailed, conditionsHold } from '../conditions.ts';
import { encodeLeaseId, leaseIdBytes, readLeaseId, type LeaseId } from '../leases.ts';
import { headBytes, readHead, writeHead, type OperationHead } from '../operation-head.ts';
import { onOwnKey, ownKey, type OperationSpec } from './spec.ts';

export interface PutOperation extends OperationHead {
  readonly type: 'put';
  readonly value: Uint8Array;
  /** Empty for `application/octet-stream`. */
  readonly contentType: string;
  /** An existing key keeps its expiry time, or its lack of one. Needs the feature `keepTtl`. */
  readonly keepTtl?: true;
  /** The value is deleted when this lease ends. Needs the feature `leases`. */
  readonly lease?: LeaseId;
  /** Without `lease`: an existing key stays attached to its lease. Needs the feature `keepLease`. */
  readonly keepLease?: true;
}

/** In the flags of the head. A put without them is encoded as in the first release. */
const keepTtlFlag = 8;
const leaseFlag = 16;
const keepLeaseFlag = 32;

export const put: OperationSpec<PutOperation> = {
  code: 1,
  bytes: (operation) =>
    headBytes(operation) +
    (operation.lease === undefined ? 0 : leaseIdBytes) +
    2 +
    Buffer.byteLength(operation.contentType) +
    operation.value.length,
  write(body, from, operation) {
    let at = writeHead(body, from, operation);
    if (operation.keepTtl === true) body[from + 1] = body.readUInt8(from + 1) | keepTtlFlag;
    if (operation.keepLease === true) body[from + 1] = body.readUInt8(from + 1) | keepLeaseFlag;
    if (operation.lease !== undefined) {
      body[from + 1] = body.readUInt8(from + 1) | leaseFlag;
      at += encodeLeaseId(operation.lease).copy(body, at);
    }
    const contentTypeBytes = body.write(operation.contentType, at + 2);
    const valueAt = writeU16(body, contentTypeBytes, at) + contentTypeBytes;
    body.set(operation.value, valueAt);
    return valueAt + operation.value.length;
  },
  read(reader) {
    const flags = reader.u8();
    const { key, ttlMs, conditions } = readHead(reader, flags & ~(keepTtlFlag | leaseFlag | keepLeaseFlag));
    const lease = flags & leaseFlag ? readLeaseId(reader) : undefined;
    const contentType = reader.text(reader.u16());
    const plain = { type: 'put', key, contentType, ttlMs, conditions, value: reader.rest() } as const;
    const named = lease === undefined ? plain : { ...plain, lease };
    const operation = flags & keepLeaseFlag ? { ...named, keepLease: true as const } : named;
    return flags & keepTtlFlag ? { ...operation, keepTtl: true } : operation;
  },
  keys: ownKey,
  grows: () => true,
  implies: onOwnKey('put'),
  apply(entry, { key, value, contentType, ttlMs, conditions, keepTtl, keepLease, lease: id }) {
    const lease = id && entry.leases.get(id);
    if (id !== undefined && lease?.state !== 'active') return { type: 'rejected', reason: 'lease_not_found' };
    const current = entry.header(key);
    if (!conditionsHold(conditions, current)) return conditionFailed(current);
    const { revision, generation } = entry;
    const expiresAt = keepTtl === true && current !== undefined ? current.expiresAt : entry.expiryAfter(ttlMs);
    // Safety: a kept lease may have ended. The key's attachment is then replaced, never absent, so the cleanup cannot
    // have missed it, and deletes the new version. The put cannot fail either, which a prepared transaction relies on.
    const kept = keepLease === true ? entry.leaseOf(key) : undefined;
    entry.put(key, { value, contentType, revision, generation, expiresAt }, lease ?? kept);
    return { type: 'put', revision, generation, created: current === undefined, expiresAt };
  },
};
