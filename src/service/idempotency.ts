/** Names a request among its repeats. */
import { createHash } from 'node:crypto';
import { commandHeaderBytes, encodeCommand } from '../kv/command.ts';
import { dedupDigestBytes } from '../kv/idempotency.ts';
import { anyOperation, type Operation } from '../kv/commands/table.ts';
import type { TransactionCommand } from '../kv/commands/transaction.ts';
import type { Dedup } from '../kv/types.ts';

/**
 * The digest is of all that the request says: keys, values, types, lifetimes and conditions, and not how it came here.
 * `position`: of an operation within its batch, each of which has a name of its own.
 */
export function dedupOf(idempotencyKey: string, request: Operation | TransactionCommand, position?: number): Dedup {
  const digest = createHash('sha256').update(bytesOf(request)).digest().subarray(0, dedupDigestBytes);
  return { name: nameOf(idempotencyKey, position), digest };
}

/** A zero byte is in no idempotency key, so that no two names are the same by accident. */
function nameOf(idempotencyKey: string, position: number | undefined): Buffer {
  return Buffer.from(position === undefined ? idempotencyKey : `${idempotencyKey}\0${position}`, 'latin1');
}

function bytesOf(request: Operation | TransactionCommand): Buffer {
  if (request.type === 'transaction') return encodeCommand(request).subarray(commandHeaderBytes);
  const bytes = Buffer.allocUnsafe(anyOperation.bytes(request));
  anyOperation.write(bytes, 0, request);
  return bytes;
}
