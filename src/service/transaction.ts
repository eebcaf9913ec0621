/** Runs a transaction as one log entry of the partition that holds all its keys. */
import type { KvOutcome } from '../cluster/routing/requests.ts';
import { encodeCommand } from '../kv/command.ts';
import { anyCommand } from '../kv/commands/table.ts';
import { transactionReadBytesMax, type TransactionCommand } from '../kv/commands/transaction.ts';
import type { ServicePorts } from './backend.ts';
import { routed, type RequestContext } from './context.ts';
import { dedupFor } from './idempotency.ts';
import { refusal, rejections, type Refusal } from './refusal.ts';

/** `empty`: the transaction names no key, so it succeeded without reaching a partition. */
export type TransactionOutcome = KvOutcome | Refusal | { readonly type: 'empty' };

export async function runTransaction(
  ports: ServicePorts,
  transaction: TransactionCommand,
  context: RequestContext,
): Promise<TransactionOutcome> {
  const { backend, limits } = ports;
  const keys = anyCommand.keys(transaction);
  const [key] = keys;
  if (key === undefined) return { type: 'empty' };
  const partitions = new Set(keys.map((one) => backend.partitionOf(one)));
  if (partitions.size > 1) {
    const detail =
      `The keys span ${partitions.size} partitions. Give related keys a common {tag}: in user:{42}:name only 42 is ` +
      'hashed, so all keys with {42} share a partition.';
    return refusal('cross_partition', detail);
  }
  const { idempotencyKey } = context;
  const dedup = idempotencyKey === undefined ? undefined : dedupFor(idempotencyKey, context.principal.id)(transaction);
  const body = encodeCommand(transaction, dedup);
  if (body.length > limits.commandBytesMax) {
    const detail = `The encoded transaction has ${body.length} bytes; at most ${limits.commandBytesMax} are allowed.`;
    return refusal('value_too_large', detail);
  }
  const outcome = await backend.execute({ type: 'write', key, body }, routed(ports, context));
  if (outcome.type !== 'done') return outcome;
  if (outcome.result.type === 'aborted') {
    const { succeeded, position, reason } = outcome.result;
    // The client sends a lone increment as a transaction, and its caller knows no position.
    const place = keys.length === 1 ? '' : `${succeeded ? 'then' : 'else'}[${position}]: `;
    const detail = `${place}${rejections[reason].detail} Nothing was changed.`;
    return { ...rejections[reason], detail, origin: outcome.origin };
  }
  if (outcome.result.type !== 'result_too_large') return outcome;
  const detail = `The transaction would read more than ${transactionReadBytesMax} bytes of values. Read fewer keys.`;
  return { ...refusal('value_too_large', detail), origin: outcome.origin };
}
