/**
 * Derives the name and digest of a write's idempotency record.
 *
 * Compatibility: both are stored in the replicated state and compared on a retry, possibly by another version. Changing
 * a byte would turn a retry across an upgrade into `key_reused`, or apply it twice.
 */
import { hash } from 'node:crypto';
import { parseSessionKey } from '../../api/session-keys.ts';
import { commandHeaderBytes, encodeCommand } from '../../core/kv/command.ts';
import type { Operation } from '../../core/kv/commands/operation.ts';
import { dedupDigestBytes } from '../../core/kv/idempotency.ts';
import type { IncrementOperation } from '../../core/kv/commands/increment.ts';
import { anyOperation } from '../../core/kv/commands/table.ts';
import type { TransactionCommand } from '../../core/kv/commands/transaction.ts';
import { sessionName, sessionRequestName } from '../../core/kv/sessions.ts';
import type { Dedup } from '../../core/kv/types.ts';

/** `position` is the index in a batch, where each operation has its own name. */
export type DedupOf = (request: Operation | TransactionCommand, position?: number) => Dedup;

/**
 * The digest covers the request's content (keys, values, content types, TTLs and conditions), but not the route it came
 * by. `scope` keeps the records of different principals apart: at most 64 visible ASCII characters, or empty.
 */
export function dedupFor(idempotencyKey: string, scope = ''): DedupOf {
  const key = parseSessionKey(idempotencyKey);
  const session = key && sessionName(key.issuedAt, Buffer.from(`${key.identity}:${scope}`, 'latin1'));
  return (request, position) => {
    const digest = Buffer.from(hash('sha256', bytesOf(asSent(request)), 'binary').slice(0, dedupDigestBytes), 'latin1');
    // A recorded get holds a whole value, which a session's record would rewrite with every entry of the batch.
    const name =
      key === undefined || session === undefined || request.type === 'get'
        ? ordinaryName(idempotencyKey, position, scope)
        : sessionRequestName(session, key.sequence, (key.position ?? 0) + (position ?? 0));
    return { name, digest };
  };
}

/** Keeps its lease because that is the default, and not because the request said so. */
export interface DefaultIncrement extends IncrementOperation {
  readonly keepLease: true;
  readonly isDefault: true;
}

/**
 * Safety: stored digests leave the default out, and so does a node of 0.9, which a retry may reach.
 * The first attempt to reach the log decides whether the lease is kept.
 */
function asSent(request: Operation | TransactionCommand): Operation | TransactionCommand {
  if (request.type !== 'transaction') return withoutDefault(request);
  const { then, otherwise } = request;
  if (!then.some(hasDefault) && !otherwise.some(hasDefault)) return request;
  return { ...request, then: then.map(withoutDefault), otherwise: otherwise.map(withoutDefault) };
}

function hasDefault(operation: Operation): operation is DefaultIncrement {
  return 'isDefault' in operation;
}

function withoutDefault(operation: Operation): Operation {
  if (!hasDefault(operation)) return operation;
  const { type, key, by, ttlMs, conditions } = operation;
  return { type, key, by, ttlMs, conditions };
}

/** Keys and scopes contain no control characters, so the names of different requests cannot collide. */
function ordinaryName(idempotencyKey: string, position: number | undefined, scope: string): Buffer {
  const scoped = scope === '' ? idempotencyKey : `${scope}\x01${idempotencyKey}`;
  return Buffer.from(position === undefined ? scoped : `${scoped}\0${position}`, 'latin1');
}

/** Adds a transaction's marks to its digest. Without any, the digest stays as earlier versions compute it. */
export function withMarks(dedup: Dedup, marks: readonly string[]): Dedup {
  if (marks.length === 0) return dedup;
  const content = Buffer.concat([dedup.digest, Buffer.from(marks.join(' '))]);
  return { name: dedup.name, digest: hash('sha256', content, 'buffer').subarray(0, dedupDigestBytes) };
}

/** An operation is encoded only to be hashed. New buffers for large ones would cause full garbage collections. */
const scratch = Buffer.allocUnsafeSlow(256 * 1024);

/** Valid until the next call. */
function bytesOf(request: Operation | TransactionCommand): Buffer {
  if (request.type === 'transaction') return encodeCommand(request).subarray(commandHeaderBytes);
  const length = anyOperation.bytes(request);
  const bytes = length <= scratch.length ? scratch.subarray(0, length) : Buffer.allocUnsafe(length);
  anyOperation.write(bytes, 0, request);
  return bytes;
}
