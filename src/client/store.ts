/**
 * The client's public methods. Each checks its arguments, applies the namespace and delegates. `connection.ts` has the
 * overview of the client.
 */
import { withOwnSignal } from './abort.ts';
import { optionCheckers, withAmount, withPrefix, type Overloaded } from './arguments/arguments.ts';
import { isRecord } from './arguments/option-checker.ts';
import { AuthCalls } from './admin/auth.ts';
import { clusterStatus, ClusterCalls } from './admin/cluster.ts';
import { Connection, type StoreOptions } from './connection.ts';
import { countKeys } from './keys/count.ts';
import { deletePrefix } from './keys/delete-prefix.ts';
import { invalidArgument } from './flotilla-error.ts';
import { getMany, keyList } from './keys/get-many.ts';
import { checkedOperations, deleteOf, incrementOf, putOf, touchOf } from './keys/key-operation.ts';
import { KeySpace } from './keys/key-space.ts';
import { Election } from './leases/election.ts';
import { grantLease, LeaseCalls } from './leases/lease-calls.ts';
import { Lease } from './leases/lease.ts';
import { LockCalls, takeLock, waitForLock } from './leases/lock-calls.ts';
import { lockNameOf } from './leases/lock-names.ts';
import { Lock, type LockWork } from './leases/lock.ts';
import { whileHolding } from './leases/while-holding.ts';
import type { ElectionOptions, LeaseOptions, LockOptions, TryLockOptions } from './options/leases.ts';
import { libraryHooks, verifiedByReaderMark, type StoreHooks } from './library-hooks.ts';
import { Mirror } from './watch/mirror.ts';
import type {
  BackupOptions,
  BackupSource,
  BatchOperation,
  BatchOptions,
  BatchResult,
  CallOptions,
  CloseOptions,
  CountOptions,
  DeletePrefixResult,
  DeleteResult,
  Entry,
  FolderScanOptions,
  GetManyOptions,
  GetOptions,
  IncrementOptions,
  IncrementResult,
  Key,
  Listed,
  ListingShape,
  NamespaceOptions,
  Page,
  PageOptions,
  Restored,
  RestoreOptions,
  ScanEntry,
  ScanFolder,
  ScanKey,
  ScanOptions,
  SetOptions,
  SetResult,
  SnapshotOptions,
  StoreStatus,
  TouchResult,
  Transaction,
  TransactionFunction,
  TxnResult,
  UpdateOptions,
  Updater,
  Value,
  WriteOptions,
} from './options.ts';
import { confirmBackup } from './admin/backup.ts';
import { abortRestore, abortTimeoutMsDefault, abortWhileProgressing, restore } from './admin/restore.ts';
import { bytesOf, keyBytes, ownBytes } from './calls/request-parts.ts';
import { withoutAfter } from './keys/key-range.ts';
import { readPage } from './keys/page.ts';
import { HeldSnapshot } from './keys/held-snapshot.ts';
import { scanPages, type ListingSource, type ScanItem } from './keys/scan.ts';
import { Snapshot } from './snapshot.ts';
import { keyHomeOf } from './transactions/connection.ts';
import { runOptimistic } from './transactions/optimistic.ts';
import { prepareTransaction } from './keys/txn.ts';
import { Update } from './transactions/update.ts';
import { jsonText } from './keys/json-text.ts';
import type {
  InitialWatchOptions,
  MirrorOptions,
  TransactionWatchEvent,
  TransactionWatchOptions,
  WatchBookmark,
  WatchChange,
  WatchCursorOptions,
  WatchEvent,
  WatchOptions,
  WatchSynced,
  WatchTransaction,
} from './options/watch.ts';
import { trackMethods, writes } from './calls/open-calls.ts';
import { inCurrentTrace, traceMethods } from './calls/tracing.ts';
import type {
  BatchOf,
  BatchResultsOf,
  BranchResultOf,
  OperationNames,
  TransactionOf,
  TxnResultOf,
  UnconditionalOf,
} from './typed-results.ts';

/** The names of each read on a store and in a transaction. */
const readCalls = {
  get: ['store.get', 'tx.get'],
  getJson: ['store.getJson', 'tx.getJson'],
  has: ['store.has', 'tx.has'],
} as const;

type AnyScanOptions = ScanOptions & { readonly keysOnly?: boolean };

/**
 * A cluster client, created by `connect`. Calls may run concurrently. Each ends within its `timeoutMs` and may fail
 * with a `FlotillaError`. By default, a read sees every write acknowledged before it started.
 */
export class Store {
  /** Membership changes, rebalancing and leadership transfer. Not limited by a namespace. */
  readonly cluster: ClusterCalls;
  /** Roles and tokens. Not limited by a namespace. */
  readonly auth: AuthCalls;
  /** Calls on leases by id. */
  readonly leases: LeaseCalls;
  /** Shows who holds locks. */
  readonly locks: LockCalls;
  readonly #connection: Connection;
  readonly #keys: KeySpace;
  readonly #listings: ListingSource;

  // The hooks are not a member, so that they are no part of the public type.
  static {
    Object.defineProperty(this.prototype, libraryHooks, {
      get(this: Store): StoreHooks | undefined {
        // An application's test double may inherit from a store, or be a proxy of one.
        if (!(#connection in this)) return undefined;
        const { nestedCalls, caller } = this.#connection;
        return {
          ...keyHomeOf(this.#connection, this.#keys),
          checkOutside: (call, instead) => nestedCalls.check(call, instead),
          noteRead: (call, instead) => void nestedCalls.noteRead(call, instead),
          beginCall: (kind) => caller.openCalls.beginCompound(kind),
        };
      },
    });
  }

  /** Use `connect`. */
  constructor(source: StoreOptions | Connection, keys = KeySpace.root) {
    this.#connection = source instanceof Connection ? source : new Connection(source);
    this.#keys = keys;
    this.#listings = { caller: this.#connection.caller, keys };
    this.cluster = this.#connection.cluster;
    this.auth = this.#connection.auth;
    this.leases = new LeaseCalls(this.#connection, keys);
    this.locks = new LockCalls(this.#connection, keys);
    for (const calls of [this, this.leases, this.locks]) this.#connection.caller.openCalls.adopt(calls);
  }

  /**
   * Reads a key. Returns undefined if it does not exist.
   *
   * @example
   * ```ts
   * await store.set('person/7', 'Ada');
   * const entry = await store.get('person/7');
   * console.log(entry?.text()); // => Ada
   * console.log(await store.get('person/8')); // => undefined
   * ```
   */
  async get(key: Key, options: GetOptions = {}): Promise<Entry | undefined> {
    const { openCalls } = this.#connection.caller;
    openCalls.begin();
    try {
      return await this.#read('get', key, options);
    } finally {
      openCalls.end();
    }
  }

  /**
   * Reads a key and parses its value, or fails with `invalid_json`. The result is not checked against `Type`.
   *
   * @example
   * ```ts
   * await store.setJson('settings', { theme: 'dark' });
   * const settings = await store.getJson<{ theme: string }>('settings'); // Undefined if the key is missing.
   * console.log(settings?.theme); // => dark
   * ```
   */
  async getJson<Type = unknown>(key: Key, options: GetOptions = {}): Promise<Type | undefined> {
    return (await this.#read('getJson', key, options))?.json<Type>();
  }

  /**
   * Whether a key exists. It costs as much as `get`.
   *
   * @example
   * ```ts
   * await store.set('person/7', 'Ada');
   * console.log(await store.has('person/7')); // => true
   * console.log(await store.has('person/8')); // => false
   * ```
   */
  async has(key: Key, options: GetOptions = {}): Promise<boolean> {
    return (await this.#read('has', key, options)) !== undefined;
  }

  /**
   * Reads any number of keys at one moment, and returns their entries in order, with undefined for a missing key. So it
   * sees all of a transaction or none. With `atomic: false` or a stale read, each key is read at a moment of its own.
   *
   * @example
   * ```ts
   * await store.set('account/ada', '70');
   * const entries = await store.getMany(['account/ada', 'account/bob']);
   * console.log(entries.map((entry) => entry?.text())); // => [ '70', undefined ]
   * ```
   */
  async getMany(keys: Iterable<Key> & object, given: GetManyOptions = {}): Promise<(Entry | undefined)[]> {
    this.#connection.nestedCalls.noteRead('store.getMany', 'tx.getMany');
    const options = optionCheckers.getMany.copyOf(given);
    const stored = keyList(keys).map((key) => keyBytes(this.#keys.key(key)));
    return withOwnSignal(this.#connection.limits(options), (limits) =>
      getMany(this.#connection, stored, options, limits),
    );
  }

  /**
   * Stores a value, replacing any previous value, TTL and lease. Automatic retries apply at most once. If a condition
   * is not met, fails with `precondition_failed`; the error has the current `etag` and `revision`.
   *
   * @example
   * ```ts
   * const { etag } = await store.set('person/7', 'Ada', { ttl: '1h' });
   * // Writes only if the key is unchanged. Without `keepTtl`, the key would become permanent.
   * const { created } = await store.set('person/7', 'Ada L.', { ifMatch: etag, keepTtl: true });
   * console.log(created); // => false
   * ```
   */
  async set(key: Key, value: Value, options: SetOptions = {}): Promise<SetResult> {
    this.#connection.nestedCalls.check('store.set', 'tx.set');
    optionCheckers.set.check(options);
    const operation = putOf(this.#keys.key(key), value, options);
    const { openCalls } = this.#connection.caller;
    openCalls.beginWrite();
    try {
      return await this.#connection.operations.write(operation, this.#connection.writing(options));
    } finally {
      openCalls.endWrite();
    }
  }

  /**
   * Like `set`, but stores `JSON.stringify(value)`, by default as `application/json`. Read it with `entry.json()`. A
   * field that JSON cannot hold, such as a `Set` or `NaN`, is refused.
   *
   * @example
   * ```ts
   * await store.setJson('settings', { theme: 'dark' });
   * console.log(await store.getJson('settings')); // => { theme: 'dark' }
   * ```
   */
  async setJson(key: Key, value: unknown, options: SetOptions = {}): Promise<SetResult> {
    this.#connection.nestedCalls.check('store.setJson', 'tx.setJson');
    optionCheckers.setJson.check(options);
    const operation = putOf(this.#keys.key(key), jsonText(value), options, options.contentType ?? 'application/json');
    return this.#connection.operations.write(operation, this.#connection.writing(options));
  }

  /**
   * Atomically replaces a value with the result of `updater`, and returns the resulting entry. If another writer
   * changes the key first, waits briefly and calls `updater` again. Keeps the TTL, lease and content type by default.
   * After an error with outcome `unknown`, the last result of `updater` may have been stored.
   *
   * @example
   * ```ts
   * // The function may run several times, so it should have no side effects.
   * const updated = await store.update('tags', (entry) => {
   *   const tags = entry?.json<string[]>() ?? [];
   *   return JSON.stringify([...tags, 'new']);
   * });
   * console.log(updated.json()); // => [ 'new' ]
   * ```
   */
  update(key: Key, updater: Updater<Value>, options?: UpdateOptions): Promise<Entry>;
  update(key: Key, updater: Updater, options?: UpdateOptions): Promise<Entry | undefined>;
  async update(key: Key, updater: Updater, given: UpdateOptions = {}): Promise<Entry | undefined> {
    this.#connection.nestedCalls.check('store.update', 'tx.get and tx.set');
    const options = optionCheckers.update.copyOf(given);
    const limits = this.#connection.limits(options);
    return new Update(this.#connection.operations, this.#keys.key(key), options, limits).run(updater);
  }

  /**
   * Deletes a key. A missing key is not an error unless `ifMatch` is set.
   *
   * @example
   * ```ts
   * await store.set('person/7', 'Ada');
   * console.log((await store.delete('person/7')).deleted); // => true
   * console.log((await store.delete('person/7')).deleted); // => false
   * ```
   */
  async delete(key: Key, options: WriteOptions = {}): Promise<DeleteResult> {
    this.#connection.nestedCalls.check('store.delete', 'tx.delete');
    optionCheckers.delete.check(options);
    const operation = deleteOf(this.#keys.key(key), options);
    return this.#connection.operations.write(operation, this.#connection.writing(options));
  }

  /**
   * Atomically adds to a counter, which starts at 0 if the key does not exist. A number in place of the options is the
   * amount. Automatic retries apply at most once. Fails with `not_an_integer` or `integer_overflow`, changing nothing.
   * It keeps the key's TTL and lease.
   *
   * @example
   * ```ts
   * await store.increment('requests/ada', { ttl: '1h' }); // The TTL applies only if the counter has none.
   * const { value } = await store.increment('requests/ada', 5);
   * console.log(Number(value)); // => 6
   * ```
   */
  increment(key: Key, ...byOrOptions: [] | [number | bigint | IncrementOptions]): Promise<IncrementResult>;
  increment(key: Key, by: number | bigint, options: Omit<IncrementOptions, 'by'>): Promise<IncrementResult>;
  async increment(key: Key, ...given: Overloaded<number | bigint, IncrementOptions>): Promise<IncrementResult> {
    this.#connection.nestedCalls.check('store.increment', 'tx.increment');
    const options = withAmount(given);
    const operation = incrementOf(this.#keys.key(key), options);
    return this.#connection.operations.write(operation, this.#connection.writing(options));
  }

  /**
   * Makes a key expire `ttl` from now: a number of seconds, or a duration such as `60s`. The value and ETag stay, and
   * watchers see no event. A missing or expired key is not an error, and is not revived.
   *
   * @example
   * ```ts
   * await store.set('session/7', 'Ada', { ttl: '30m' });
   * console.log((await store.touch('session/7', '1h')).touched); // => true
   * console.log((await store.touch('session/8', '1h')).touched); // => false
   * ```
   */
  async touch(key: Key, ttl: number | string, options: WriteOptions = {}): Promise<TouchResult> {
    this.#connection.nestedCalls.check('store.touch', 'tx.get, and tx.set with a ttl');
    if (!['number', 'string'].includes(typeof ttl)) {
      throw invalidArgument('ttl must be a number of seconds or a duration, as in touch(key, "60s").');
    }
    optionCheckers.touch.check(options);
    const operation = touchOf(this.#keys.key(key), ttl, options);
    return this.#connection.operations.write(operation, this.#connection.writing(options));
  }

  /**
   * Deletes every key with a non-empty prefix. `timeoutMs` applies to each request, not to the whole call. Not atomic:
   * a key written meanwhile may survive, and after an error with outcome `unknown` some keys may be deleted.
   * The count is exact unless the result has `atLeast`.
   *
   * @example
   * ```ts
   * await store.set('person/7', 'Ada');
   * await store.set('personnel', '12');
   * // Without the slash, the prefix would match both keys.
   * console.log(await store.deletePrefix('person/')); // => { deleted: 1 }
   * ```
   */
  async deletePrefix(prefix: Key, options: CallOptions = {}): Promise<DeletePrefixResult> {
    this.#connection.nestedCalls.check('store.deletePrefix', 'tx.scan and tx.delete');
    optionCheckers.deletePrefix.check(options);
    if (this.#keys !== KeySpace.root && bytesOf(prefix, 'prefix').length === 0) {
      throw invalidArgument('The prefix is empty. To delete all keys of the namespace, call clear().');
    }
    return deletePrefix(this.#connection.caller, this.#keys.key(prefix, 'prefix'), this.#connection.limits(options));
  }

  /**
   * Deletes all keys of a namespace, like `deletePrefix` of its prefix in the parent store. Needs a namespace.
   *
   * @example
   * ```ts
   * const cache = store.namespace('cache/');
   * await cache.set('home', '<h1>Hello</h1>');
   * console.log(await cache.clear()); // => { deleted: 1 }
   * ```
   */
  async clear(options: CallOptions = {}): Promise<DeletePrefixResult> {
    this.#connection.nestedCalls.check('store.clear', 'tx.scan and tx.delete');
    optionCheckers.clear.check(options);
    if (this.#keys === KeySpace.root) {
      throw invalidArgument('Only a namespace can be cleared, as in store.namespace("cache/").clear().');
    }
    const { prefix } = this.#keys.target({ prefix: '' });
    return deletePrefix(this.#connection.caller, prefix, this.#connection.limits(options));
  }

  /**
   * Runs up to 1,000 operations in one request and returns their results in order. Each operation is atomic, but the
   * batch is not: some may fail while others succeed. Operations on one key run in order.
   *
   * Operations without a result are retried until the deadline. Writes are not applied twice, and each key keeps its
   * order. A failed condition or increment, and a get beyond the read limit, are `failed` results. Any other failure
   * rejects the call with an error that has the `results`.
   *
   * @example
   * ```ts
   * const results = await store.batch([
   *   { op: 'put', key: 'person/7', value: 'Ada' },
   *   { op: 'put', key: 'person/8', value: 'Grace', ifMatch: '*' },
   * ]);
   * // A failed condition does not make the call reject, so check each result.
   * console.log(results.map((result) => result.type)); // => [ 'put', 'failed' ]
   * ```
   */
  batch<const Names extends OperationNames, Results extends BatchResult[] = BatchResultsOf<Names>>(
    operations: BatchOf<Names>,
    options?: BatchOptions,
  ): Promise<Results>;
  batch(operations: readonly BatchOperation[], options?: BatchOptions): Promise<BatchResult[]>;
  async batch(operations: readonly BatchOperation[], options: BatchOptions = {}): Promise<BatchResult[]> {
    optionCheckers.batch.check(options);
    const checked = checkedOperations('batch', operations, this.#keys);
    const refusal = this.#connection.nestedCalls.noteRead('store.batch', 'the methods of tx');
    if (refusal !== undefined && checked.some(({ op }) => op !== 'get')) throw refusal;
    return this.#connection.operations.batch(checked, this.#connection.writing(options));
  }

  /**
   * Atomically runs `then` if every comparison holds, and `else` otherwise. It may name any keys, and is fastest if
   * they share a `{tag}`. Automatic retries apply at most once.
   *
   * @example
   * ```ts
   * const { succeeded } = await store.txn({
   *   compare: [{ key: 'name/ada', exists: false }],
   *   then: [
   *     { op: 'put', key: 'name/ada', value: '7' },
   *     { op: 'put', key: 'person/7', value: 'Ada' },
   *   ],
   * });
   * console.log(succeeded); // => true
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
    const prepared = prepareTransaction(transaction, this.#keys);
    const refusal = this.#connection.nestedCalls.noteRead('store.txn', 'the methods of tx');
    if (refusal !== undefined && prepared.writes) throw refusal;
    return this.#connection.operations.transaction(prepared, this.#connection.writing(options));
  }

  /**
   * Runs `run`, then atomically applies its writes if nothing that it read has changed, and returns its result.
   * Otherwise it waits briefly and runs it again, by default for up to 60 s. If `run` throws, nothing is written. After
   * an error with outcome `unknown`, the writes of the last run may have been applied.
   *
   * @example
   * ```ts
   * await store.set('account/ada', '100');
   * await store.transaction(async (tx) => {
   *   // Use `tx` here. A call on the keys of `store` is refused.
   *   if (Number((await tx.get('account/ada'))?.text() ?? 0) < 30) throw new Error('insufficient funds');
   *   tx.increment('account/ada', -30);
   *   tx.increment('account/bob', 30);
   * });
   * console.log((await store.get('account/ada'))?.text()); // => 70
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
   * Lets a transaction's function make calls that are deliberately not part of the transaction, which would otherwise
   * fail it. Their reads are not validated, and their writes outlive a rollback and are repeated if the function runs
   * again. It covers everything that `start` starts, and returns its result. Elsewhere it only calls `start`.
   *
   * @example
   * ```ts
   * await store.transaction(async (tx) => {
   *   await store.outsideTransaction(() => store.increment('attempts')); // Also counts the runs that are discarded.
   *   tx.set('order/7', 'paid');
   * });
   * console.log((await store.get('attempts'))?.text()); // => 1
   * ```
   */
  outsideTransaction<Result>(start: () => Result): Result {
    if (typeof start === 'function') return this.#connection.nestedCalls.outside(start);
    throw invalidArgument('outsideTransaction takes a function, as in outsideTransaction(() => store.get(key)).');
  }

  /**
   * Iterates over entries in bytewise key order, fetching pages on demand. `timeoutMs` applies to each page. All
   * entries show one instant, so the loop does not see its own writes. If the keys have changed and the node that holds
   * that instant is lost, the scan fails with `snapshot_expired`.
   *
   * With `delimiter`, it yields the folders under the prefix, in order among the keys, and skips their contents.
   *
   * @example
   * ```ts
   * await store.set('person/7', 'Ada');
   * await store.set('person/10', 'Grace');
   * for await (const { key, text } of store.scan('person/')) console.log(key, text());
   * // => person/10 Grace
   * // => person/7 Ada
   * ```
   */
  scan(options: FolderScanOptions & { readonly keysOnly: true }): AsyncIterable<ScanKey | ScanFolder>;
  scan(options: FolderScanOptions & { readonly keysOnly?: false }): AsyncIterable<ScanEntry | ScanFolder>;
  scan(options: FolderScanOptions & AnyScanOptions): AsyncIterable<ScanKey | ScanEntry | ScanFolder>;
  scan(prefix: Key, options: FolderScanOptions & { readonly keysOnly: true }): AsyncIterable<ScanKey | ScanFolder>;
  scan(prefix: Key, options: FolderScanOptions & { readonly keysOnly?: false }): AsyncIterable<ScanEntry | ScanFolder>;
  scan(prefix: Key, options: FolderScanOptions & AnyScanOptions): AsyncIterable<ScanKey | ScanEntry | ScanFolder>;
  scan(options: ScanOptions & { readonly keysOnly: true }): AsyncIterable<ScanKey>;
  scan(...options: [] | [ScanOptions & { readonly keysOnly?: false }]): AsyncIterable<ScanEntry>;
  scan(options: AnyScanOptions): AsyncIterable<ScanKey | ScanEntry>;
  scan(prefix: Key, options: ScanOptions & { readonly keysOnly: true }): AsyncIterable<ScanKey>;
  scan(prefix: Key, options?: ScanOptions & { readonly keysOnly?: false }): AsyncIterable<ScanEntry>;
  scan(prefix: Key, options: AnyScanOptions): AsyncIterable<ScanKey | ScanEntry>;
  scan(...given: Overloaded<Key, AnyScanOptions>): AsyncIterable<ScanKey | ScanEntry | ScanFolder> {
    this.#connection.nestedCalls.noteRead('store.scan', 'tx.scan');
    const options = this.#keys.range(withoutAfter(withPrefix(optionCheckers.scan, given)));
    return this.#keys.strip(scanPages(this.#listings, options, this.#connection.limits(options)));
  }

  /**
   * Returns one page of a listing, and the cursor of the next. The cursor may come from an untrusted client: it cannot
   * select keys outside the range that the other options give. `timeoutMs` applies to each request. Each page shows an
   * instant of its own. For pages that agree, use a `snapshot`.
   *
   * @example
   * ```ts
   * await store.set('person/7', 'Ada');
   * await store.set('person/8', 'Grace');
   * const first = await store.page('person/', { limit: 1 });
   * // The cursor is undefined on the last page. Passing undefined would start over.
   * if (first.cursor !== undefined) {
   *   const second = await store.page('person/', { limit: 1, cursor: first.cursor });
   *   console.log(second.entries.map((entry) => entry.text())); // => [ 'Grace' ]
   * }
   * ```
   */
  page<KeysOnly extends boolean = false, Delimiter extends Key | undefined = undefined>(
    ...options: [] | [PageOptions & ListingShape<KeysOnly, Delimiter>]
  ): Promise<Page<Listed<KeysOnly, Delimiter>>>;
  page<KeysOnly extends boolean = false, Delimiter extends Key | undefined = undefined>(
    prefix: Key,
    options?: PageOptions & ListingShape<KeysOnly, Delimiter>,
  ): Promise<Page<Listed<KeysOnly, Delimiter>>>;
  async page(...given: Overloaded<Key, PageOptions>): Promise<Page<ScanItem>> {
    this.#connection.nestedCalls.noteRead('store.page', 'tx.scan');
    const options = withPrefix(optionCheckers.page, given);
    return readPage(this.#listings, options, this.#connection.limits(options));
  }

  /**
   * Counts the keys that `scan` would list, at one instant and without transferring them. `timeoutMs` applies to each
   * request, not to the whole call.
   *
   * @example
   * ```ts
   * await store.set('person/7', 'Ada');
   * await store.set('person/8', 'Grace');
   * console.log(await store.count('person/')); // => 2
   * ```
   */
  count(...options: [] | [CountOptions]): Promise<number>;
  count(prefix: Key, options?: CountOptions): Promise<number>;
  async count(...given: Overloaded<Key, CountOptions>): Promise<number> {
    this.#connection.nestedCalls.noteRead('store.count', 'tx.scan');
    const options = this.#keys.range(withoutAfter(withPrefix(optionCheckers.count, given)));
    return countKeys(this.#listings, options, this.#connection.limits(options));
  }

  /**
   * Holds the keys with a prefix as they are now, for any number of reads. The store keeps the snapshot alive until it
   * ends, or has not been used for ten minutes. With `id`, it opens an existing snapshot instead, without a request.
   *
   * @example
   * ```ts
   * await store.set('account/ada', '100');
   * await using snapshot = await store.snapshot('account/');
   * await store.set('account/bob', '30');
   * console.log(await snapshot.count(), await snapshot.has('account/bob')); // => 1 false
   * ```
   */
  async snapshot(prefix: Key, options: SnapshotOptions = {}): Promise<Snapshot> {
    const connection = this.#connection;
    connection.nestedCalls.noteRead('store.snapshot', 'the methods of tx');
    optionCheckers.snapshot.check(options);
    const own = ownBytes(prefix);
    const stored = bytesOf(this.#keys.target({ prefix: own }).prefix, 'prefix');
    const id = options.id ?? '';
    const isShared = id !== '';
    const held = isShared
      ? new HeldSnapshot(connection.caller, id, stored)
      : await HeldSnapshot.open(connection.caller, stored, connection.limits(options));
    return new Snapshot({ connection, keys: this.#keys, prefix: own, held, isShared });
  }

  /**
   * Watches a key, a prefix or all keys. Each change is delivered once, in order per key. Without `from`, the watch
   * starts on the first iteration or before this store's next write, whichever comes first. It resumes on another node
   * if its node fails, and ends when the loop exits. If the consumer falls too far behind, it fails with `cursor_expired`.
   *
   * With `initial: true`, it first yields the current entries as puts, then a `synced` event. With
   * `transactions: true`, it yields one event for each write or transaction, with all its changes.
   *
   * @example
   * ```ts
   * await store.set('person/7', 'Ada');
   * for await (const event of store.watch('person/', { initial: true })) {
   *   if (event.type === 'synced') break; // A real program keeps watching.
   *   console.log(event.type, event.key); // => put person/7
   * }
   * ```
   */
  watch(
    options: TransactionWatchOptions & { readonly initial?: false; readonly bookmarks?: false },
  ): AsyncIterable<WatchTransaction>;
  watch(options: TransactionWatchOptions): AsyncIterable<TransactionWatchEvent>;
  watch(
    prefix: Key,
    options: TransactionWatchOptions & { readonly initial?: false; readonly bookmarks?: false },
  ): AsyncIterable<WatchTransaction>;
  watch(prefix: Key, options: TransactionWatchOptions): AsyncIterable<TransactionWatchEvent>;
  watch(options: InitialWatchOptions & { readonly bookmarks?: false }): AsyncIterable<WatchChange | WatchSynced>;
  watch(options: InitialWatchOptions): AsyncIterable<WatchEvent>;
  watch(...options: [] | [WatchOptions & { readonly bookmarks?: false }]): AsyncIterable<WatchChange>;
  watch(options: WatchOptions): AsyncIterable<WatchChange | WatchBookmark>;
  watch(
    prefix: Key,
    options: InitialWatchOptions & { readonly bookmarks?: false },
  ): AsyncIterable<WatchChange | WatchSynced>;
  watch(prefix: Key, options: InitialWatchOptions): AsyncIterable<WatchEvent>;
  watch(prefix: Key, options?: WatchOptions & { readonly bookmarks?: false }): AsyncIterable<WatchChange>;
  watch(prefix: Key, options: WatchOptions): AsyncIterable<WatchChange | WatchBookmark>;
  watch(...given: Overloaded<Key, WatchOptions>): AsyncIterable<TransactionWatchEvent> {
    const options = this.#keys.target(withPrefix(optionCheckers.watch, given));
    const { draining } = this.#connection.caller.openCalls;
    return this.#keys.strip(this.#connection.watches.begin(options, { ...this.#connection.limits(options), draining }));
  }

  /**
   * Keeps a local, read-only map of the keys with this prefix; `''` selects all keys. Resolves once the map holds every
   * write acknowledged before the call. It then changes by whole transactions. Close the mirror, or the store, when it is
   * no longer needed.
   *
   * @example
   * ```ts
   * await store.set('flags/beta', 'on');
   * const flags = await store.mirror('flags/');
   * // Reads are local, and can lag even this store's later writes.
   * console.log(flags.get('flags/beta')?.text()); // => on
   * await flags.close();
   * ```
   */
  async mirror(prefix: Key, given: MirrorOptions = {}): Promise<Mirror> {
    const options = optionCheckers.mirror.copyOf(given);
    const watched = { prefix: ownBytes(bytesOf(prefix, 'prefix')), initial: true, bookmarks: true, transactions: true };
    const { watches } = this.#connection;
    const limits = this.#connection.limits(options);
    // The listeners may call the store, even if a transaction's function has opened the mirror.
    return this.outsideTransaction(() =>
      Mirror.open({
        watch: (signal, syncs) => watches.forMirror(this.#keys, { ...watched, signal }, { ...limits, syncs }),
        warning: watches.warning,
        timeoutMs: limits.timeoutMs,
        signal: options.signal,
      }),
    );
  }

  /**
   * Returns a cursor for the current moment. Take a cursor, read the keys, then `watch` the same key or prefix `from`
   * it: no change is missed. The watch may repeat changes that the read already saw.
   *
   * @example
   * ```ts
   * const from = await store.watchCursor('person/');
   * await store.set('person/7', 'Ada'); // The watch reports this write, also if another process makes it.
   * for await (const event of store.watch('person/', { from })) {
   *   console.log(event.type, event.key); // => put person/7
   *   break;
   * }
   * ```
   */
  watchCursor(...options: [] | [WatchCursorOptions]): Promise<string>;
  watchCursor(prefix: Key, options?: Omit<WatchCursorOptions, 'prefix' | 'key'>): Promise<string>;
  async watchCursor(...given: Overloaded<Key, WatchCursorOptions>): Promise<string> {
    const options = this.#keys.target(withPrefix(optionCheckers.watchCursor, given));
    return this.#connection.watches.cursor(options, this.#connection.limits(options));
  }

  /**
   * Grants a lease and renews it in the background. Pass it as the `lease` option of a write: the key is then deleted
   * when the lease is revoked, or `ttl` after this process has stopped renewing it.
   *
   * @example
   * ```ts
   * const lease = await store.lease({ ttl: '30s' });
   * await store.set('workers/1', 'idle', { lease });
   * await store.set('workers/1', 'busy', { keepLease: true }); // A plain `set` would detach the key.
   * await lease.revoke();
   * console.log(await store.has('workers/1')); // => false
   * ```
   */
  async lease(options: LeaseOptions = {}): Promise<Lease> {
    return new Lease(this.#connection, await grantLease(this.#connection, this.#keys, options));
  }

  /**
   * Waits for a lock, first come, first served. Locks are not reentrant. Fails with `lock_held` after `timeoutMs`, and
   * with `lease_lost` if the cluster cannot be reached for about `ttl`.
   *
   * @example
   * ```ts
   * const lock = await store.lock('report', { timeoutMs: 30_000 });
   * try {
   *   await lock.set('{report}/status', 'done'); // Unlike `store.set`, it fails if the lock was lost.
   * } finally {
   *   await lock.release();
   * }
   * ```
   */
  async lock(name: string, options: LockOptions = {}): Promise<Lock> {
    return waitForLock(this.#connection, this.#keys, name, optionCheckers.lock.copyOf(options));
  }

  /**
   * Takes a lock if it is free, and otherwise returns undefined.
   *
   * @example
   * ```ts
   * const lock = await store.tryLock('report');
   * if (lock !== undefined) {
   *   try {
   *     await lock.set('{report}/status', 'done');
   *   } finally {
   *     await lock.release();
   *   }
   * }
   * ```
   */
  async tryLock(name: string, options: TryLockOptions = {}): Promise<Lock | undefined> {
    return takeLock(this.#connection, this.#keys, name, optionCheckers.tryLock.copyOf(options), 0);
  }

  /**
   * Runs `work` under a lock, and returns its result. Fails with `lock_lost` if the lock was lost meanwhile, or `close`
   * released it before `work` had ended.
   *
   * @example
   * ```ts
   * const result = await store.withLock('report', async (lock) => {
   *   await lock.set('{report}/status', 'done'); // Unlike `store.set`, it fails if the lock was lost.
   *   return 'finished';
   * });
   * console.log(result); // => finished
   * ```
   */
  withLock<Result>(name: string, work: LockWork<Result>, options?: LockOptions): Promise<Result>;
  withLock<Result>(name: string, options: LockOptions, work: LockWork<Result>): Promise<Result>;
  async withLock<Result>(name: string, first: unknown, second: unknown = {}): Promise<Result> {
    const [work, options] = typeof first === 'function' ? [first, second] : [second, first];
    if (typeof work !== 'function') throw invalidArgument('Pass a function, as in withLock(name, async (lock) => {}).');
    return whileHolding(await this.lock(name, options as LockOptions), work as LockWork<Result>);
  }

  /**
   * Returns a handle for campaigning in an election or observing it. An election is the lock of the same name.
   *
   * @example
   * ```ts
   * const election = store.election('scheduler');
   * await election.campaign('worker-1'); // Waits until this process leads.
   * console.log((await election.leader())?.value); // => worker-1
   * await election.resign();
   * ```
   */
  election(name: string, options: ElectionOptions = {}): Election {
    optionCheckers.election.check(options);
    const { prefix } = lockNameOf(name, this.#keys);
    const ttl = options.ttl === undefined ? {} : { ttl: options.ttl };
    return new Election(name, {
      draining: this.#connection.caller.openCalls.draining,
      lock: (own) => waitForLock(this.#connection, this.#keys, name, { ...own, ...ttl }),
      inspect: (own) => this.locks.get(name, own),
      mirror: (own) => new Store(this.#connection).mirror(prefix, own),
      follow: () => this.#connection.idleLocks.follow(prefix),
    });
  }

  /**
   * Returns a view of the keys that begin with `prefix`. Its calls add the prefix to keys and remove it from results.
   * It shares this store's connections, so closing either closes both. `cluster`, `auth` and `status` are unprefixed.
   *
   * A text prefix must end in a separator, because `tenant1` would also hold the keys of `tenant12`.
   *
   * @example
   * ```ts
   * const shop = store.namespace('shop/');
   * await shop.set('person/7', 'Ada');
   * console.log((await store.get('shop/person/7'))?.text()); // => Ada
   * ```
   */
  namespace(prefix: Key, options: NamespaceOptions = {}): Store {
    // As the callback of `map`, the method gets an index.
    if (typeof options !== 'number') optionCheckers.namespace.check(options);
    return new Store(this.#connection, this.#keys.child(prefix, options));
  }

  /**
   * Returns one node's view of the cluster's members and partitions.
   *
   * @example
   * ```ts
   * const { nodes } = await store.status();
   * console.log(nodes.map((node) => `${node.nodeId} ${node.state}`)); // => [ 'n1 up', 'n2 up', 'n3 up' ]
   * ```
   */
  async status(options: CallOptions = {}): Promise<StoreStatus> {
    optionCheckers.status.check(options);
    return clusterStatus(this.#connection.caller, this.#connection.limits(options));
  }

  /**
   * Yields the bytes of a backup file with all keys of the cluster, whatever the namespace, as of one instant. It
   * starts on the first iteration, and `timeoutMs` applies until the first byte. It ends without an error only if the
   * whole file has arrived. If it throws, discard the bytes.
   * `flotilla/backup` keeps an archive current with increments.
   *
   * @example
   * ```ts
   * import { rename, writeFile } from 'node:fs/promises';
   *
   * // The file gets its name only when it is complete, because a download can fail midway.
   * await writeFile('./backup.partial', store.backup(), { flush: true, mode: 0o600 });
   * await rename('./backup.partial', './backup.ndjson.gz');
   * ```
   */
  backup(given: BackupOptions = {}): AsyncIterable<Uint8Array> {
    const options = optionCheckers.backup.copyOf(given);
    const checksEnd = !(verifiedByReaderMark in given);
    return this.#connection.backups.download({ ...options, checksEnd }, this.#connection.limits(options));
  }

  /**
   * Reports for the nodes' metrics that a backup has just been stored. See the option `confirm` of `backup`.
   *
   * @example
   * ```ts
   * import { rename, writeFile } from 'node:fs/promises';
   *
   * await writeFile('./backup.partial', store.backup({ confirm: true }), { flush: true, mode: 0o600 });
   * await rename('./backup.partial', './backup.ndjson.gz');
   * await store.confirmBackup();
   * ```
   */
  async confirmBackup(options: CallOptions = {}): Promise<void> {
    optionCheckers.confirmBackup.check(options);
    return confirmBackup(this.#connection.caller, this.#connection.limits(options));
  }

  /**
   * Restores a backup into an empty cluster, whatever the namespace. Clients get `restoring` until all of it has been
   * verified and stored. If it fails midway, they keep getting it until the restore is repeated or aborted. Fails with
   * `change_refused` if the cluster holds a key. `timeoutMs` applies until the upload starts. A stream is closed
   * however the call ends, and its error becomes the call's.
   *
   * @example
   * ```ts
   * import { open } from 'node:fs/promises';
   *
   * // The cluster must be empty.
   * const file = await open('./backup.ndjson.gz');
   * const { keys } = await store.restore(file.createReadStream());
   * console.log(keys); // => 1
   * ```
   */
  async restore(source: BackupSource, options: RestoreOptions = {}): Promise<Restored> {
    return restore(this.#connection.caller, source, options, (checked) => this.#connection.limits(checked));
  }

  /**
   * Deletes the keys that an unfinished restore has imported, and reopens the cluster. Returns false if no restore was
   * unfinished. Without `timeoutMs`, it gives up only if no key is deleted for 30 minutes.
   *
   * @example
   * ```ts
   * // A restore has failed midway, so calls on keys fail with `restoring`.
   * console.log(await store.abortRestore()); // => true
   * console.log(await store.count()); // => 0
   * ```
   */
  async abortRestore(options: CallOptions = {}): Promise<boolean> {
    optionCheckers.abortRestore.check(options);
    const { timeoutMs = abortTimeoutMsDefault } = options;
    const abort = (): Promise<boolean> =>
      abortRestore(this.#connection.caller, this.#connection.limits({ ...options, timeoutMs }));
    if (options.timeoutMs !== undefined) return abort();
    const countKeys = async (): Promise<number> =>
      (await this.status(options)).partitions.reduce((sum, { keys }) => sum + (keys ?? Infinity), 0);
    return abortWhileProgressing(abort, { timeoutMs, countKeys });
  }

  /**
   * Like `close()`, but with `drainMs` it lets all calls in flight finish, and ends watches without an error.
   *
   * @example
   * ```ts
   * const write = store.set('person/7', 'Ada');
   * await store.close({ drainMs: 10_000 });
   * console.log((await write).created); // => true
   * ```
   */
  // oxlint-disable-next-line typescript/unified-signatures -- Only the overload without a parameter fits any callback.
  close(options: CloseOptions): Promise<void>;
  /**
   * Lets the writes in flight finish, for at most the store's timeout. It then revokes the leases that the store renews,
   * which releases its locks, and closes all connections. Other calls in flight fail with `closed`. A running function
   * of `withLock` first gets a second to end. Never rejects: a lease that is not revoked expires, and causes the warning
   * `FLOTILLA_LEASE_NOT_REVOKED`.
   *
   * @example
   * ```ts
   * const write = store.set('person/7', 'Ada');
   * await store.close();
   * console.log((await write).created); // => true
   * ```
   */
  close(): Promise<void>;
  async close(options?: CloseOptions | null): Promise<void> {
    // As a listener, the method gets some other argument, such as a signal's name or an event, which is ignored.
    const given = isRecord(options) && options.constructor === Object ? options : { drainMs: options?.drainMs };
    optionCheckers.close.check(given);
    return this.#connection.closeAfter(options?.drainMs);
  }

  /**
   * Closes the store at the end of an `await using` scope.
   *
   * @example
   * ```ts
   * import { connect } from 'flotilla';
   *
   * await using store = connect('localhost:7001');
   * await store.set('greeting', 'hello');
   * ```
   */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #read(method: 'get' | 'getJson' | 'has', key: Key, options: GetOptions): Promise<Entry | undefined> {
    const [call, instead] = readCalls[method];
    this.#connection.nestedCalls.noteRead(call, instead);
    optionCheckers[method].check(options);
    return this.#connection.operations.get(this.#keys.key(key), options, this.#connection.limits(options));
  }
}

trackMethods(Store, {
  ...writes('setJson', 'delete', 'increment', 'touch', 'deletePrefix', 'clear', 'batch', 'txn'),
  ...{ update: 'compoundWrite', transaction: 'compoundWrite', withLock: 'compound', lock: 'wait' },
  // These count themselves, because the wrapper's promise would add 3% to their CPU time in the client.
  ...{ get: 'untracked', set: 'untracked' },
  // A restore counts itself, because it must release its source also if it is refused.
  restore: 'untracked',
  // A scan and a backup count themselves, from their first iteration.
  ...{ scan: 'untracked', backup: 'untracked', watch: 'untracked' },
  ...{ namespace: 'untracked', election: 'untracked', outsideTransaction: 'untracked', close: 'untracked' },
});
trackMethods(ClusterCalls, {
  ...writes('addNode', 'removeNode', 'cancelDrain', 'readmitNode', 'revokeCertificate', 'finalizeUpgrade'),
  ...writes('rebalance', 'setReplicas', 'splitPartition', 'setPartitions', 'cancelSplits', 'moveLeader'),
});
trackMethods(AuthCalls, {
  ...writes('putRole', 'deleteRole', 'createToken', 'rotateToken', 'limitToken', 'revokeToken', 'enable'),
  useToken: 'untracked',
});
trackMethods(LeaseCalls, { ...writes('revokeAll'), revoke: 'cleanup' });
trackMethods(Lease, { revoke: 'cleanup', abandon: 'untracked' });
trackMethods(LockCalls);
trackMethods(Lock, { ...writes('set', 'txn'), transaction: 'compoundWrite', release: 'cleanup' });

// `withLock` appears as its `lock` and `lock.release`, without the time of the application's work.
traceMethods(Store, '', ['namespace', 'election', 'withLock', 'outsideTransaction', 'close']);
traceMethods(ClusterCalls, 'cluster.');
traceMethods(AuthCalls, 'auth.', ['useToken']);
traceMethods(LeaseCalls, 'leases.');
traceMethods(Lease, 'lease.', ['abandon']);
traceMethods(LockCalls, 'locks.');
traceMethods(Lock, 'lock.');
traceMethods(Election, 'election.');
