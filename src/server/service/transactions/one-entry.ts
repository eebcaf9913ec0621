/**
 * Commits a transaction whose keys and ranges share a partition as one ordinary log entry, without key locks. The ranges
 * travel beside the command, and the leader appends it only if they hold (`cluster/replica/write/range-guards.ts`).
 *
 * Safety: the transaction is serialized at its entry, like one without ranges. No entry between its scans and that one
 * has changed the ranges, and no transaction that may be decided elsewhere has locked a key in them for writing.
 *
 * A retry may take this path or two-phase commit. Both record the result under the same name in the same partition.
 */
import { keyHash } from '../../../core/kv/key-hash.ts';
import type { KvOutcome } from '../../../cluster/routing/requests.ts';
import { encodeCommand } from '../../../core/kv/command.ts';
import { anyCommand } from '../../../core/kv/commands/table.ts';
import type { TransactionCommand } from '../../../core/kv/commands/transaction.ts';
import type { ServicePorts } from '../backend.ts';
import { requestBytesOf, type LocalRanges } from './ranges.ts';
import type { TransactionShare } from './shares.ts';
import type { SpanningTransaction } from './steps.ts';

/** Undefined if nothing was applied, and the transaction needs two-phase commit. */
export async function attemptOneEntry(
  { backend, limits }: ServicePorts,
  { shares, dedup, deadlineAt, failOnStall, account }: SpanningTransaction,
  { condition, count }: LocalRanges,
): Promise<KvOutcome | undefined> {
  const [{ partition, transaction }] = shares as [TransactionShare];
  const body = encodeCommand(transaction, dedup);
  // The command and its ranges are forwarded in one message.
  if (body.length + requestBytesOf(condition.ranges) > limits.commandBytesMax) return undefined;
  const write = { type: 'write', partition, failOnStall } as const;
  const options = { route: 'forward', hops: 0, deadlineAt, account } as const;
  const outcome = await backend.execute({ body, ifUnchanged: condition, ...write }, options);
  if (outcome.type === 'done' && !outcome.replayed) count('unchanged');
  if (outcome.type !== 'conflict' || outcome.ranges === undefined) return outcome;
  if (outcome.ranges === 'uncertain') return undefined;
  // Safety: the failure goes through the log, because the change may be that of an earlier attempt of this request.
  const failed = await backend.execute({ body: encodeCommand(asFailed(transaction), dedup), ...write }, options);
  if (failed.type === 'done' && !failed.replayed) count('changed');
  return failed;
}

/**
 * A transaction that always takes the `otherwise` branch, because no key exists with revision 0. It compares the key of
 * the lowest hash, so that it is refused if a split has moved the home, where a retry looks for the result.
 */
function asFailed(transaction: TransactionCommand): TransactionCommand {
  const key = anyCommand.keys(transaction).reduce((one, other) => (keyHash(other) < keyHash(one) ? other : one));
  const never = { key, exists: true, revision: 0, version: undefined, value: undefined };
  return { ...transaction, compare: [never], then: [] };
}
