/** One run of a transaction's function: what it has read, and the writes that it has buffered. */
import { isUint8Array } from 'node:util/types';
import { operationsMax } from '../../api/limits.ts';
import { isEventLoopTurnOver, waitForEventLoopTurn } from '../../base/event-loop-turns.ts';
import { optionCheckers, withAmount, withPrefix, type Overloaded } from '../arguments/arguments.ts';
import type { OptionChecker } from '../arguments/option-checker.ts';
import { bytesOf, keyBytes } from '../calls/request-parts.ts';
import { keyHomeOf, type TransactionConnection } from './connection.ts';
import { invalidArgument } from '../flotilla-error.ts';
import { amountText } from '../keys/batch.ts';
import { keyList } from '../keys/get-many.ts';
import { incrementOf, putOf } from '../keys/key-operation.ts';
import { withoutAfter } from '../keys/key-range.ts';
import type { KeySpace } from '../keys/key-space.ts';
import { checkedPageSize, fetchPage, type FetchedPage, type Listing, type PageRequest } from '../keys/scan.ts';
import { jsonText } from '../keys/json-text.ts';
import { contentOf, withJson } from '../keys/values.ts';
import { libraryHooks, type CommitGuard, type TxHooks } from '../library-hooks.ts';
import type {
  Entry,
  Key,
  TransactionFunction,
  Tx,
  TxIncrementOptions,
  TxnResult,
  TxSetOptions,
  Value,
} from '../options.ts';
import type { AttemptSnapshot } from './attempt-snapshot.ts';
import type { ConflictRetries } from './conflict-retries.ts';
import { IncludedCalls } from './included-calls.ts';
import { bytesNamed, nameOf, rangeName, storedName } from './key-names.ts';
import { ObservedPromise } from './observed-promise.ts';
import { afterMicrotasks, ReadsInFlight } from './reads-in-flight.ts';
import { TransactionScans, type ScannedRange } from './range-reads.ts';
import { tooManyKeys, WriteBuffer, type BufferedTxWrite } from './write-buffer.ts';

/** The ETag of each key that was read, by name, or null if it was absent. */
export type Versions = ReadonlyMap<string, string | null>;

export interface EndedAttempt {
  readonly versions: Versions;
  readonly scans: readonly ScannedRange[];
  readonly writes: readonly BufferedTxWrite[];
}

/** What one call has read. */
interface CallReads {
  readonly names: string[];
  scans?: TransactionScans;
}

export class TransactionAttempt implements Tx {
  readonly guards: CommitGuard[] = [];
  readonly #keys: KeySpace;
  readonly #connection: TransactionConnection;
  readonly #retries: ConflictRetries;
  readonly #snapshot: AttemptSnapshot | undefined;
  readonly #reads = new Map<string, Promise<Entry | undefined>>();
  /** The reads that the function has awaited. No other read can have affected it. */
  readonly #awaited: CallReads[] = [];
  /** The entries that the function got for its own writes. The commit gives them their versions. */
  readonly #ownEntries: { readonly entry: object; readonly write: BufferedTxWrite }[] = [];
  readonly #buffer = new WriteBuffer();
  readonly #inFlight = new ReadsInFlight();
  readonly #pages = { count: 0 };
  #ranges: TransactionScans | undefined;
  #included: IncludedCalls | undefined;
  #ended = false;

  constructor(keys: KeySpace, connection: TransactionConnection, retries: ConflictRetries, snapshot?: AttemptSnapshot) {
    this.#snapshot = snapshot;
    this.#keys = keys;
    this.#connection = connection;
    this.#retries = retries;
  }

  get [libraryHooks](): TxHooks {
    // After the end there is no commit to fail, so a call's error must reach the application by itself.
    const include: TxHooks['include'] = (call) =>
      this.#ended ? call : (this.#included ??= new IncludedCalls()).include(call);
    const allOrNothing = (write: () => void): void => this.#buffer.allOrNothing(write);
    const guardCommit = (guard: CommitGuard): void => void this.guards.push(guard);
    const read: TxHooks['read'] = (call) => this.#observed((reads) => call(this.#readerOf(reads)));
    return { ...keyHomeOf(this.#connection, this.#keys), include, read, allOrNothing, guardCommit };
  }

  get(key: Key, options?: unknown): Promise<Entry | undefined> {
    return this.#get(key, options, (entry) => entry);
  }

  getJson<Type = unknown>(key: Key, options?: unknown): Promise<Type | undefined> {
    return this.#get(key, options, (entry) => entry?.json<Type>());
  }

  has(key: Key, options?: unknown): Promise<boolean> {
    return this.#get(key, options, (entry) => entry !== undefined);
  }

  getMany(keys: Iterable<Key> & object, options?: unknown): Promise<(Entry | undefined)[]> {
    return this.#observed(async (reads) => {
      checkExtra(optionCheckers.txGetMany, options);
      return this.#getMany(keys, reads);
    });
  }

  /** `Tx` derives the type of the items from the options. */
  scan(...given: Overloaded<Key, Listing>): AsyncIterable<never> {
    return this.#scan((this.#ranges ??= this.#newScans((read) => this.#inFlight.add(read))), given);
  }

  set(key: Key, value: Value, options: TxSetOptions = {}): void {
    optionCheckers.txSet.check(options);
    // Copies, because the caller may reuse its buffers before the commit.
    this.#buffer.add(putOf(bytesNamed(this.#nameOf(key)), Buffer.from(bytesOf(value, 'value')), options));
  }

  setJson(key: Key, value: unknown, options: TxSetOptions = {}): void {
    optionCheckers.txSet.check(options);
    this.set(key, jsonText(value), { ...options, contentType: options.contentType ?? 'application/json' });
  }

  delete(key: Key, options?: unknown): void {
    checkExtra(optionCheckers.txDelete, options);
    this.#buffer.add({ op: 'delete', key: bytesNamed(this.#nameOf(key)) });
  }

  increment(key: Key, ...given: Overloaded<number | bigint, TxIncrementOptions>): void {
    const options = withAmount(given, optionCheckers.txIncrement);
    const by = BigInt(amountText(options.by));
    this.#buffer.add(incrementOf(bytesNamed(this.#nameOf(key)), { ...options, by }));
  }

  /**
   * Runs the application's function, and waits for the calls of collections and queues that it has started.
   *
   * Safety: if the function returns while something still awaits a read, that work may write once it has the
   * result. Nothing shows when that work ends, so a commit could hold half of it, and the run fails instead.
   * Work that waits only for microtasks, as on a read that has just ended, finishes first and is included.
   */
  async run<Result>(run: TransactionFunction<Result>): Promise<Result> {
    const result = await run(this);
    await this.#settle();
    // A call of a collection or queue that fails, as at its deadline, abandons its reads, and writes nothing afterwards.
    const isAwaited = this.#inFlight.isIdle() || this.#included?.hasFailed === true;
    // If the attempt ended during a read, the next call of that work would throw where nothing catches it.
    while (!this.#inFlight.isIdle()) {
      await this.#inFlight.idle();
      await this.#settle();
    }
    if (isAwaited) return result;
    throw invalidArgument(
      "The transaction's function returned while other work was waiting for one of its reads, so nothing was written. " +
        'Await every read that you use, and every function to which you pass tx.',
    );
  }

  /** Rejects if a read failed, even one that the function caught: it would have acted on a key that it did not see. */
  async end(): Promise<EndedAttempt> {
    this.#ended = true;
    const names = new Set(this.#awaited.flatMap((reads) => reads.names));
    const awaited = [...this.#reads].filter(([name]) => names.has(name));
    const versions = await Promise.all(
      awaited.map(async ([name, read]) => [name, (await read)?.etag ?? null] as const),
    );
    const ranges = [this.#ranges, ...this.#awaited.map((reads) => reads.scans)].filter((each) => each !== undefined);
    const scans = ranges.length === 0 ? [] : (await Promise.all(ranges.map((each) => each.end()))).flat();
    return { versions: new Map(versions), scans, writes: this.#buffer.operations() };
  }

  /** Gives each entry that shows a committed write the version of that write. */
  committed(writes: readonly BufferedTxWrite[], results: TxnResult['results']): void {
    if (this.#ownEntries.length === 0) return;
    const resultOf = new Map(writes.map((write, at) => [write, results[at]]));
    for (const { entry, write } of this.#ownEntries) {
      const result = resultOf.get(write);
      if (result?.type !== 'put' && result?.type !== 'increment') continue;
      Object.assign(entry, { revision: result.revision, etag: result.etag });
    }
  }

  #get<Result>(key: Key, options: unknown, resultOf: (entry: Entry | undefined) => Result): Promise<Result> {
    return this.#observed(async ({ names }) => {
      checkExtra(optionCheckers.txGet, options);
      const name = this.#nameOf(key);
      names.push(name);
      return resultOf(await this.#lookUp(name));
    });
  }

  /**
   * Starts a read, which notes each key in `reads` before it reads it. It counts only once something awaits it, so a function
   * may start reads that it turns out not to need.
   */
  #observed<Result>(read: (reads: CallReads) => Promise<Result>): Promise<Result> {
    const reads: CallReads = { names: [] };
    const reading = read(reads);
    if (this.#ended) return reading;
    let isAwaited = false;
    return new ObservedPromise(reading, (wantsValue) => {
      if (isAwaited || !wantsValue) return;
      // Safety: the commit has not validated this read.
      if (this.#ended) throw readTooLate();
      isAwaited = true;
      this.#awaited.push(reads);
      void this.#inFlight.add(reading);
    });
  }

  /** Its reads are not counted as in flight, because `#observed` counts the whole call that makes them. */
  #readerOf(reads: CallReads): Pick<Tx, 'get' | 'getMany' | 'scan'> {
    return {
      get: async (key) => (await this.#getMany([key], reads))[0],
      getMany: (keys) => this.#getMany(keys, reads),
      scan: (...given: Overloaded<Key, Listing>) => this.#scan((reads.scans ??= this.#newScans((read) => read)), given),
    };
  }

  async #getMany(keys: Iterable<Key> & object, reads: CallReads): Promise<(Entry | undefined)[]> {
    const names = keyList(keys).map((key) => this.#nameOf(key));
    for (const name of names) reads.names.push(name);
    const unseen = names.filter((name) => this.#buffer.needsStored(name) && !this.#reads.has(name));
    this.#retries.willRead(unseen.map((name) => storedName(this.#keys, name)));
    return Promise.all(names.map((name) => this.#lookUp(name)));
  }

  #scan(scans: TransactionScans, given: Overloaded<Key, Listing>): AsyncIterable<never> {
    this.#checkOpen();
    const range = withoutAfter(withPrefix(optionCheckers.txScan, given));
    checkedPageSize(range);
    return scans.scan(range) as AsyncIterable<never>;
  }

  /** `track` gets everything for which a scan waits. */
  #newScans(track: <Result>(read: Promise<Result>) => Promise<Result>): TransactionScans {
    return new TransactionScans({
      keys: this.#keys,
      buffer: this.#buffer,
      pages: this.#pages,
      onOwnEntry: (entry, write) => this.#ownEntries.push({ entry, write }),
      fetch: (whole, part, request) => track(this.#fetch(whole, part, request)),
      waitForEventLoopTurn: () => track(waitForEventLoopTurn()),
      checkOpen: () => this.#checkOpen(),
    });
  }

  async #settle(): Promise<void> {
    await afterMicrotasks();
    if (this.#included === undefined) return;
    do {
      await this.#included.settle();
      await afterMicrotasks();
    } while (this.#included.isPending);
    // A call that began and failed within those microtasks has not been reported yet.
    await this.#included.settle();
  }

  async #lookUp(name: string): Promise<Entry | undefined> {
    const entry = await (this.#buffer.writes.has(name) ? this.#readOwnWrite(name) : this.#read(name));
    // A key that was read or written before needs no request.
    if (isEventLoopTurnOver()) await waitForEventLoopTurn();
    return entry;
  }

  async #readOwnWrite(name: string): Promise<Entry | undefined> {
    const write = this.#buffer.writes.get(name) as BufferedTxWrite;
    const effect = this.#buffer.effectOn(name);
    const state = effect(this.#buffer.needsStored(name) ? await this.#read(name) : undefined);
    if (state === undefined) return undefined;
    const { value, contentType, expiresAt } = state;
    const entry = withJson({
      ...contentOf(Buffer.from(value)),
      revision: 0,
      etag: '',
      contentType,
      expiresAt,
      stalenessMs: undefined,
    });
    this.#ownEntries.push({ entry, write });
    return entry;
  }

  #read(name: string): Promise<Entry | undefined> {
    const earlier = this.#reads.get(name);
    if (earlier !== undefined) return earlier;
    if (this.#reads.size >= operationsMax) throw tooManyKeys();
    const stored = storedName(this.#keys, name);
    const read = this.#retries.read(
      stored,
      (limits) =>
        this.#snapshot?.get(bytesNamed(stored), limits) ??
        this.#connection.operations.get(bytesNamed(stored), {}, limits),
    );
    this.#reads.set(name, read);
    return read;
  }

  async #fetch(whole: Listing, part: Listing, request: PageRequest): Promise<FetchedPage> {
    const keys = this.#keys;
    const held = this.#snapshot?.held;
    if (held !== undefined) held.isUsed = true;
    // The commit checks the page's mark, so the page itself need not show one instant.
    const moment = held === undefined ? { isLatest: true } : { snapshot: held.id };
    const page = await this.#retries.read(rangeName(keys, whole), (limits) =>
      fetchPage(this.#connection.caller, keys.range(part), { ...request, ...moment }, limits),
    );
    return { ...page, items: page.items.map((item) => keys.stripItem(item)) };
  }

  #nameOf(key: Key): string {
    this.#checkOpen();
    keyBytes(this.#keys.key(key));
    return nameOf(key);
  }

  #checkOpen(): void {
    if (this.#ended)
      throw invalidArgument(
        'This transaction has ended, and may have committed without this call. Await every function to which you pass tx.',
      );
  }
}

function readTooLate(): Error {
  return invalidArgument('This transaction has ended without this read. Await the read before the function returns.');
}

/** These methods take no options, so they refuse any. As the callback of `map` or `forEach`, they get an index or a key. */
function checkExtra(checker: OptionChecker, argument: unknown): void {
  if (typeof argument === 'object' && !isUint8Array(argument)) checker.check(argument);
}
