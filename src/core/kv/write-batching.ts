/**
 * Combines single puts and deletes into one batch command.
 *
 * Each transaction has an entry of its own. Its cost lies in its keys and its retry record, which a shared entry would
 * keep. With many partitions, a leader also rarely has several steps of transactions to propose in one turn.
 */
import { commandHeaderBytes, commandVersion } from './command.ts';
import { batchCode } from './commands/batch.ts';
import { remove } from './commands/delete.ts';
import { put } from './commands/put.ts';

/** The bytes before each item's operation: an empty idempotency block and a u32 length. */
const itemHeadBytes = 1 + 4;

/** The key, as latin1, of an encoded put or delete without an idempotency key. Undefined for other commands. */
export function batchableKey(body: Buffer): string | undefined {
  const code = body[commandHeaderBytes];
  if (body[1] !== 0 || (code !== put.code && code !== remove.code)) return undefined;
  const from = commandHeaderBytes + 4;
  return body.toString('latin1', from, from + body.readUInt16BE(from - 2));
}

/** Encodes an unstamped batch of the commands, in order, with a result for each. All must have a `batchableKey`. */
export function batchCommands(bodies: readonly Buffer[]): Buffer {
  const bytes = bodies.reduce((sum, body) => sum + itemHeadBytes + body.length - commandHeaderBytes, 0);
  const batch = Buffer.allocUnsafe(commandHeaderBytes + 2 + bytes);
  batch.fill(0, 0, commandHeaderBytes);
  batch[0] = commandVersion;
  batch[commandHeaderBytes] = batchCode;
  batch[commandHeaderBytes + 1] = 0;
  let at = commandHeaderBytes + 2;
  for (const body of bodies) {
    batch[at] = 0;
    at = batch.writeUInt32BE(body.length - commandHeaderBytes, at + 1);
    at += body.copy(batch, at, commandHeaderBytes);
  }
  return batch;
}
