/** Turns what a protocol learns about one request into entries of `RecentCalls` and `RecentWriters`. */
import { prefixEnd } from '../../../base/bytes.ts';
import { costOfKeys } from '../../../cluster/scheduler/range-queue.ts';
import { valueBytesPerCost } from '../../../cluster/scheduler/request-queue.ts';
import type { Operation } from '../../../core/kv/commands/operation.ts';
import type { TransactionCommand } from '../../../core/kv/commands/transaction.ts';
import type { CommandResult, KeyValue } from '../../../core/kv/types.ts';
import type { AccessBounds } from '../access.ts';
import type { BatchOutcome } from '../batch/batches.ts';
import type { KeyOutcome } from '../kv-service.ts';
import type { TransactionOutcome } from '../transactions/transactions.ts';
import type { CallerId } from './caller.ts';
import type { RecentCalls, CallUsage } from './recent-calls.ts';
import type { RecentWriters } from './recent-writers.ts';

export interface UsageTables {
  readonly calls: RecentCalls;
  readonly writers: RecentWriters;
}

/** An operation or a comparison. */
export type KeyUse = Operation | { readonly type?: 'get'; readonly key: Uint8Array };
/** The result of an operation, or else the error code or the type of the outcome that it had instead. */
type OperationEnding = CommandResult | string;

const refusalCodes = new Set(['overloaded', 'out_of_memory', 'disk_full', 'unauthenticated', 'forbidden']);
const noName = new Uint8Array(0);
/** That of a listed key. */
const eventCost = 1 / 8;

export class RequestUsage {
  readonly caller: CallerId;
  /** The scheduler's estimate. It counts unless the request's operations are counted one by one. */
  cost = 1;
  /** Replaces the label of the request's route. */
  operation: string | undefined;
  /** Set if the request, or an operation of it, was refused. */
  refusal: string | undefined;
  readonly #tables: UsageTables;
  #target: CallUsage['target'] = 'none';
  #name: Uint8Array = noName;
  #isCounted = false;

  constructor(tables: UsageTables, caller: CallerId) {
    this.#tables = tables;
    this.caller = caller;
  }

  /** Names the target of the whole request. */
  concerns(target: 'key' | 'prefix', name: Uint8Array): void {
    this.#target = target;
    this.#name = name;
  }

  concernsRange(range: AccessBounds): void {
    this.concerns('prefix', coveringPrefix(range));
  }

  /** Notes the error code of the request or of an operation, and returns whether it is a refusal. */
  failed(code: string): boolean {
    if (!refusalCodes.has(code)) return false;
    this.refusal = code === 'out_of_memory' ? 'overloaded' : code;
    return true;
  }

  /** Counts the request as one call, unless its operations were counted. */
  end(operation: string): void {
    if (this.#isCounted) return;
    this.#isCounted = true;
    const amounts = this.refusal === undefined ? { calls: 1, cost: this.cost } : { calls: 1, cost: 1, refusals: 1 };
    this.#tables.calls.add('other', this.#ofTarget(this.operation ?? operation, amounts));
  }

  /** A redirected call counts at the leader. */
  single(use: KeyUse, outcome: KeyOutcome): void {
    if (outcome.type !== 'not_leader') this.#countKey(use, endingOf(outcome), 0);
  }

  batch(operations: readonly Operation[], outcome: BatchOutcome): void {
    operations.forEach((operation, at) => {
      if (outcome.type === 'refused') return this.#countKey(operation, outcome.code, 0);
      const own = outcome.results[at];
      if (own !== undefined) this.#countKey(operation, own.type === 'result' ? own.result : own.cause.type, 0);
    });
  }

  transaction({ compare, then, otherwise }: TransactionCommand, outcome: TransactionOutcome): void {
    if (outcome.type === 'not_leader') return;
    const ending = endingOf(outcome);
    const trial = typeof ending !== 'string' && ending.type === 'transaction' ? ending : undefined;
    const operations = trial?.succeeded === false ? otherwise : then;
    const width = Math.max(compare.length, operations.length);
    for (const comparison of compare) this.#countKey(comparison, ending, width);
    operations.forEach((operation, at) => this.#countKey(operation, trial?.results[at] ?? ending, width));
  }

  /** Counts a page, or a chunk of a stream, by the keys that it has. The first one counts as the call. */
  listed(items: readonly KeyValue[]): void {
    const read = items.reduce((bytes, { key, record }) => bytes + key.length + record.value.length, 0);
    const cost = costOfKeys(items.length) + read / valueBytesPerCost;
    this.#tables.calls.add('other', this.#ofTarget('scan', { calls: this.#isCounted ? 0 : 1, read, cost }));
    this.#isCounted = true;
  }

  /** Counts one step of a prefix delete. */
  deleted(keys: readonly Uint8Array[], revision: number): void {
    for (const key of keys) this.#tables.writers.add(this.caller, key, revision);
    this.#tables.calls.add('write', this.#ofTarget('delete_prefix', { cost: keys.length }));
  }

  /** Counts events of a watch. */
  delivered(events: readonly { readonly key: Uint8Array; readonly value?: Uint8Array }[]): void {
    const read = events.reduce((bytes, { key, value }) => bytes + key.length + (value?.length ?? 0), 0);
    const cost = events.length * eventCost + read / valueBytesPerCost;
    this.#tables.calls.add('other', this.#ofTarget('watch', { read, cost }));
  }

  /** Counts a watch as open until the returned function is called. */
  openWatch(): () => void {
    return this.#tables.calls.openWatch(this.#ofTarget('watch', {}));
  }

  #countKey(use: KeyUse, ending: OperationEnding, transactionKeys: number): void {
    const { caller } = this;
    const { type = 'get', key } = use;
    const result = typeof ending === 'string' ? undefined : ending;
    const revision = result && revisionWritten(type, result);
    if (revision !== undefined) this.#tables.writers.add(caller, key, revision);
    const sent = use.type === 'put' ? use.value.length : 0;
    const read = type === 'get' && result?.type === 'value' ? key.length + result.record.value.length : 0;
    const isInsert = result?.type === 'put' && result.created;
    this.#isCounted = true;
    this.#tables.calls.add(isInsert ? 'insert' : type === 'get' ? 'other' : 'write', {
      caller,
      operation: transactionKeys > 0 ? 'txn' : type,
      target: 'key',
      name: key,
      transactionKeys,
      calls: 1,
      read,
      written: revision === undefined || type === 'delete' ? 0 : key.length + sent,
      cost: 1 + Math.floor((read + sent) / valueBytesPerCost),
      refusals: typeof ending === 'string' && this.failed(ending) ? 1 : 0,
      watches: 0,
    });
  }

  #ofTarget(
    operation: string,
    { calls = 0, read = 0, cost = 0, refusals = 0 }: Partial<CallUsage>,
  ): CallUsage<Uint8Array> {
    const { caller } = this;
    const target = this.#target;
    const name = this.#name;
    return { caller, operation, target, name, transactionKeys: 0, calls, read, written: 0, cost, refusals, watches: 0 };
  }
}

function endingOf(outcome: KeyOutcome | TransactionOutcome): OperationEnding {
  if (outcome.type === 'done') return outcome.result;
  if (outcome.type === 'refused') return outcome.code;
  const record = outcome.type === 'value' || outcome.type === 'stale_value' ? outcome.record : undefined;
  return record === undefined ? outcome.type : { type: 'value', record };
}

/** A get and a touch report the revision of an earlier write, which may be another caller's. */
function revisionWritten(type: Operation['type'], result: CommandResult): number | undefined {
  if (type === 'increment') return result.type === 'value' ? result.record.revision : undefined;
  if (type === 'put') return result.type === 'put' ? result.revision : undefined;
  return type === 'delete' && result.type === 'deleted' ? result.revision : undefined;
}

/** The longest prefix that all keys of the range have. */
function coveringPrefix({ from, to }: AccessBounds): Uint8Array {
  if (to === undefined) return noName;
  let common = 0;
  while (common < from.length && from[common] === to[common]) common += 1;
  const longer = from.subarray(0, common + 1);
  return prefixEnd(longer)?.equals(to) === true ? longer : from.subarray(0, common);
}
