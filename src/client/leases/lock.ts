import { givenPutOptions } from '../../api/put-options.ts';
import { optionCheckers, partCheckers } from '../arguments/arguments.ts';
import type { LeaseConnection } from './connection.ts';
import { FlotillaError, invalidArgument } from '../flotilla-error.ts';
import type { KeySpace } from '../keys/key-space.ts';
import type {
  BatchOptions,
  CallOptions,
  Key,
  SetResult,
  Transaction,
  TransactionFunction,
  TxnResult,
  Value,
} from '../options.ts';
import { runOptimistic } from '../transactions/optimistic.ts';
import { prepareTransaction } from '../keys/txn.ts';
import type { Contender, Grant } from './contender.ts';
import { clockedController } from './lease-signal.ts';
import { closedError } from './lease-state.ts';
import type { FencedSetOptions } from '../options/leases.ts';
import { inCurrentTrace } from '../calls/tracing.ts';
import type { BranchResultOf, OperationNames, TransactionOf, TxnResultOf, UnconditionalOf } from '../typed-results.ts';

export type LockWork<Result> = (lock: Lock) => Result | PromiseLike<Result>;

/** Not a member, so that it is no part of the public type. */
export const contenders = new WeakMap<Lock, Contender>();

/**
 * Created by `store.lock` or `election.campaign`. Keeps the process alive until it is released or lost.
 *
 * A process can be paused after it has checked `signal`, and continue when the lock has a new holder. Only fencing
 * makes that harmless: write with `set`, `txn` or `transaction`, and have other systems reject a `token` below the
 * highest they have seen.
 */
export class Lock implements AsyncDisposable {
  readonly name: string;
  /** The fencing token. Every later holder of this lock has a higher one. */
  readonly token: number;
  /** Keys that contain this hash tag are in the lock's partition, which makes fenced writes of them faster. */
  readonly tag: string;
  /** The key that exists, with revision `token`, while the lock is held. It is not in the store's namespace. */
  readonly key: string;
  /** Aborts with `lock_lost` before the lock can expire, or soon after it is broken. After a release, with `closed`. */
  readonly signal: AbortSignal;
  readonly #connection: LeaseConnection;
  readonly #keys: KeySpace;
  readonly #contender: Contender;
  readonly #controller: AbortController;
  #released: Promise<void> | undefined;

  /** Use `store.lock`. */
  constructor(connection: LeaseConnection, keys: KeySpace, contender: Contender, { token, key }: Grant) {
    const { name, lease } = contender;
    this.name = name.given;
    this.token = token;
    this.tag = name.tag;
    this.key = key;
    this.#connection = connection;
    this.#keys = keys;
    this.#contender = contender;
    connection.caller.openCalls.adopt(this);
    contenders.set(this, contender);
    this.#controller = clockedController(() => lease.check());
    this.signal = this.#controller.signal;
    // Leases are renewed together, so the checks of many locks share their requests too.
    lease.onRenewed = () => void this.#checkKey();
    lease.onEnd = (reason) => this.#leaseEnded(reason);
    const ended = lease.check();
    if (ended !== undefined) this.#leaseEnded(ended);
  }

  /**
   * Like `store.set`, but fails with `lock_lost` unless the lock is held when the write is applied.
   *
   * @example
   * ```ts
   * await store.withLock('report', async (lock) => {
   *   await lock.set(`${lock.tag}/status`, 'done'); // The tag puts the key in the lock's partition.
   * });
   * console.log((await store.get('{report}/status'))?.text()); // => done
   * ```
   */
  async set(key: Key, value: Value, options: FencedSetOptions = {}): Promise<SetResult> {
    optionCheckers.fencedSet.check(options);
    const { ttl, contentType } = options;
    const put = { op: 'put', key, value, ttl, contentType, ...givenPutOptions(options) };
    const { results } = await this.#fenced({ then: [put] } as Transaction, options);
    const { revision, etag, created, expiresAt } = results[0] as SetResult;
    return { revision, etag, created, expiresAt };
  }

  /**
   * Like `store.txn`, but fails with `lock_lost` unless the lock is held when it is applied. `else` may only read.
   *
   * @example
   * ```ts
   * await store.withLock('report', async (lock) => {
   *   const { succeeded } = await lock.txn({
   *     compare: [{ key: '{report}/status', exists: false }],
   *     then: [{ op: 'put', key: '{report}/status', value: 'started' }],
   *   });
   *   // A failed comparison makes this false, whereas a lost lock makes the call reject.
   *   console.log(succeeded); // => true
   * });
   * ```
   */
  txn<const Then extends OperationNames, Result extends TxnResult = BranchResultOf<Then>>(
    transaction: UnconditionalOf<Then>,
    options?: BatchOptions,
  ): Promise<Result>;
  txn<
    const Then extends OperationNames = OperationNames,
    const Else extends OperationNames = OperationNames,
    Result extends TxnResult = TxnResultOf<Then, Else>,
  >(transaction: TransactionOf<Then, Else>, options?: BatchOptions): Promise<Result>;
  txn(transaction: Transaction, options?: BatchOptions): Promise<TxnResult>;
  async txn(transaction: Transaction, options: BatchOptions = {}): Promise<TxnResult> {
    optionCheckers.txn.check(options);
    partCheckers.transaction.check(transaction);
    return this.#fenced(transaction, options);
  }

  /**
   * Like `store.transaction`, but fails with `lock_lost` unless the lock is held when its writes are applied.
   *
   * @example
   * ```ts
   * await store.withLock('report', async (lock) => {
   *   await lock.transaction(async (tx) => {
   *     if (await tx.has('{report}/status')) return;
   *     tx.set('{report}/status', 'started');
   *     tx.increment('{report}/runs');
   *   });
   * });
   * ```
   */
  async transaction<Result>(run: TransactionFunction<Result>, options: CallOptions = {}): Promise<Result> {
    return runOptimistic(
      { connection: this.#connection, keys: this.#keys, commit: inCurrentTrace(this.txn.bind(this)) },
      run,
      options,
    );
  }

  /**
   * Passes the lock to the next waiter. Does nothing more when called again, and succeeds if the lock was lost. If it
   * fails, the store repeats it in the background and at `close`.
   *
   * @example
   * ```ts
   * const lock = await store.lock('report');
   * try {
   *   await lock.set('{report}/status', 'done');
   * } finally {
   *   await lock.release(); // Otherwise the store keeps renewing the lock.
   * }
   * ```
   */
  async release(options: CallOptions = {}): Promise<void> {
    optionCheckers.release.check(options);
    if (this.#released !== undefined) return this.#released.catch(() => undefined);
    this.#released = this.#contender.release(this, this.#connection.limits(options));
    // Nothing is sent before this turn of the event loop ends, so the signal aborts first.
    this.#end(closedError(`Lock ${JSON.stringify(this.name)} was released.`));
    return this.#released;
  }

  /**
   * Releases the lock at the end of an `await using` scope. Never rejects.
   *
   * @example
   * ```ts
   * {
   *   await using lock = await store.lock('report');
   *   await lock.set('{report}/status', 'done');
   * }
   * console.log((await store.locks.get('report')).holder); // => undefined
   * ```
   */
  [Symbol.asyncDispose](): Promise<void> {
    return this.release().catch(() => undefined);
  }

  async #fenced(transaction: Transaction, options: BatchOptions): Promise<TxnResult> {
    const prepared = prepareTransaction(transaction, this.#keys, { key: this.key, revision: this.token });
    const refusal = this.#connection.nestedCalls.noteRead(
      'A call through a lock',
      'lock.transaction for the whole transaction',
    );
    if (refusal !== undefined && prepared.writes) throw refusal;
    if (prepared.onFailure.some(({ op }) => op !== 'get')) {
      throw invalidArgument('In a fenced transaction, else may only read, because it also runs without the lock.');
    }
    // A retry with an idempotency key asks for the outcome of an earlier write, which only the cluster knows.
    if (options.idempotencyKey === undefined) this.signal.throwIfAborted();
    const { succeeded, results } = await this.#connection.operations.transaction(
      prepared,
      this.#connection.writing(options),
    );
    if (succeeded) return { succeeded, results };
    const own = results.at(-1);
    if (own?.type === 'get' && own.entry?.revision === this.token) return { succeeded, results: results.slice(0, -1) };
    this.#keyDeleted();
    throw this.#lost('Nothing was written.');
  }

  /** Renewals prove only the lease, and an operator may have deleted the key. Errors are left to the renewals. */
  async #checkKey(): Promise<void> {
    const { operations } = this.#connection;
    const entry = await operations.get(this.key, {}, this.#connection.limits({})).catch(() => null);
    if (entry !== null && entry?.revision !== this.token) this.#keyDeleted();
  }

  #keyDeleted(): void {
    // After a release, the lease may belong to another lock.
    if (this.#released !== undefined) return;
    this.#connection.keeper.drop(this.#contender.lease);
    this.#contender.lease.lose('no longer holds it: the lease ended, or its key was deleted.');
  }

  #leaseEnded(reason: FlotillaError): void {
    this.#end(reason.code === 'lease_lost' ? this.#lost(reason.detail, reason) : reason);
  }

  #lost(why: string, cause?: unknown): FlotillaError {
    const detail = `Lock ${JSON.stringify(this.name)} was lost. ${why}`;
    return new FlotillaError({ code: 'lock_lost', detail, outcome: 'not_applied', retryable: false, cause });
  }

  #end(reason: FlotillaError): void {
    this.#contender.lease.onRenewed = undefined;
    this.#controller.abort(reason);
  }
}
