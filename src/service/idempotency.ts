/**
 * Derives the name and digest of a write's idempotency record.
 *
 * Compatibility: both are stored in the replicated state and compared on a retry, possibly by another version. Changing
 * a byte would turn a retry across an upgrade into `key_reused`, or apply it twice.
 */
import { createHash } from 'node:crypto';
import { commandHeaderBytes, encodeCommand } from '../kv/command.ts';
import { dedupDigestBytes } from '../kv/idempotency.ts';
import { anyOperation, type Operation } from '../kv/commands/table.ts';
import type { TransactionCommand } from '../kv/commands/transaction.ts';
import type { Dedup } from '../kv/types.ts';

/**
 * The digest covers the request's content (keys, values, content types, TTLs and conditions), but not the route it came
 * by. `position` is the index in a batch, where each operation has its own record.
 */
export function dedupOf(idempotencyKey: string, request: Operation | TransactionCommand, position?: number): Dedup {
  const digest = createHash('sha256').update(bytesOf(request)).digest().subarray(0, dedupDigestBytes);
  return { name: nameOf(idempotencyKey, position), digest };
}

/** An idempotency key contains no zero byte, so the names of different requests cannot collide. */
function nameOf(idempotencyKey: string, position: number | undefined): Buffer {
  return Buffer.from(position === undefined ? idempotencyKey : `${idempotencyKey}\0${position}`, 'latin1');
}

function bytesOf(request: Operation | TransactionCommand): Buffer {
  if (request.type === 'transaction') return encodeCommand(request).subarray(commandHeaderBytes);
  const bytes = Buffer.allocUnsafe(anyOperation.bytes(request));
  anyOperation.write(bytes, 0, request);
  return bytes;
}
