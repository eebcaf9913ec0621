/** The reads of a snapshot, as the application sees them. */
import { optionCheckers, withPrefix, type Overloaded } from './arguments/arguments.ts';
import type { CallLimits } from './calls/caller.ts';
import { trackMethods } from './calls/open-calls.ts';
import { keyBytes } from './calls/request-parts.ts';
import { traceMethods } from './calls/tracing.ts';
import type { Connection } from './connection.ts';
import { invalidArgument } from './flotilla-error.ts';
import { countKeys } from './keys/count.ts';
import { keyList } from './keys/get-many.ts';
import type { HeldSnapshot } from './keys/held-snapshot.ts';
import { withoutAfter } from './keys/key-range.ts';
import type { KeySpace } from './keys/key-space.ts';
import { readPage } from './keys/page.ts';
import { scanPages, type ListingSource, type ScanItem } from './keys/scan.ts';
import { getFromSnapshot } from './keys/snapshot-gets.ts';
import type {
  CallOptions,
  CountOptions,
  Entry,
  Key,
  Listed,
  ListingShape,
  Page,
  PageOptions,
  ScanOptions,
} from './options.ts';
import { ReadsInFlight } from './transactions/reads-in-flight.ts';

type AtSnapshot<Options> = Omit<Options, 'consistency'>;

interface SnapshotSource {
  readonly connection: Connection;
  readonly keys: KeySpace;
  /** Within the namespace. */
  readonly prefix: Key;
  readonly held: HeldSnapshot;
  /** The snapshot was opened by its id. */
  readonly isShared: boolean;
}

/**
 * The keys with a prefix as they were at one instant, created by `store.snapshot`. Its reads take the same keys as the
 * store's. A read outside the prefix is refused, and one of a snapshot that is gone fails with `snapshot_expired`.
 */
export class Snapshot {
  readonly #source: SnapshotSource;
  readonly #listings: ListingSource;
  readonly #id: string;
  /** Another request or process may have the id. */
  #isShared: boolean;
  #idle: Promise<void> | undefined;
  /** A release waits for these, or `return snapshot.page()` in an `await using` scope would fail only under writes. */
  readonly #reads = new ReadsInFlight();
  #hasEnded = false;

  /** Use `store.snapshot`. */
  constructor(source: SnapshotSource) {
    const { connection, keys, held } = source;
    this.#source = source;
    this.#listings = { caller: connection.caller, keys, snapshot: held };
    this.#id = held.id;
    this.#isShared = source.isShared;
    connection.caller.openCalls.adopt(this);
  }

  /**
   * With it, `store.snapshot(prefix, { id })` opens the same snapshot in another request or process. It is safe in a URL.
   * Once the id has been read, the snapshot outlives this object: it lasts until a minute after its last use.
   */
  get id(): string {
    this.#isShared = true;
    return this.#id;
  }

  /**
   * Reads a key as it was. Returns undefined if it did not exist.
   *
   * @example
   * ```ts
   * await store.set('person/7', 'Ada');
   * await using snapshot = await store.snapshot('person/');
   * await store.delete('person/7');
   * console.log((await snapshot.get('person/7'))?.text()); // => Ada
   * ```
   */
  async get(key: Key, options: CallOptions = {}): Promise<Entry | undefined> {
    return (await this.#getMany([key], options))[0];
  }

  /**
   * Like `get`, but parses the value, or fails with `invalid_json`. The result is not checked against `Type`.
   *
   * @example
   * ```ts
   * await store.setJson('settings/ui', { theme: 'dark' });
   * await using snapshot = await store.snapshot('settings/');
   * console.log(await snapshot.getJson('settings/ui')); // => { theme: 'dark' }
   * ```
   */
  async getJson<Type = unknown>(key: Key, options: CallOptions = {}): Promise<Type | undefined> {
    return (await this.#getMany([key], options))[0]?.json<Type>();
  }

  /**
   * Whether a key existed.
   *
   * @example
   * ```ts
   * await using snapshot = await store.snapshot('person/');
   * await store.set('person/7', 'Ada');
   * console.log(await snapshot.has('person/7')); // => false
   * ```
   */
  async has(key: Key, options: CallOptions = {}): Promise<boolean> {
    return (await this.#getMany([key], options))[0] !== undefined;
  }

  /**
   * Reads any number of keys, and returns their entries in order, with undefined for a missing key.
   *
   * @example
   * ```ts
   * await store.set('account/ada', '70');
   * await using snapshot = await store.snapshot('account/');
   * const entries = await snapshot.getMany(['account/ada', 'account/bob']);
   * console.log(entries.map((entry) => entry?.text())); // => [ '70', undefined ]
   * ```
   */
  async getMany(keys: Iterable<Key> & object, options: CallOptions = {}): Promise<(Entry | undefined)[]> {
    return this.#getMany(keyList(keys), options);
  }

  /**
   * Like `store.scan`. The prefix defaults to that of the snapshot.
   *
   * @example
   * ```ts
   * await store.set('person/7', 'Ada');
   * await using snapshot = await store.snapshot('person/');
   * await store.set('person/8', 'Grace');
   * for await (const { key, text } of snapshot.scan()) console.log(key, text()); // => person/7 Ada
   * ```
   */
  scan<KeysOnly extends boolean = false, Delimiter extends Key | undefined = undefined>(
    ...options: [] | [AtSnapshot<ScanOptions> & ListingShape<KeysOnly, Delimiter>]
  ): AsyncIterable<Listed<KeysOnly, Delimiter>>;
  scan<KeysOnly extends boolean = false, Delimiter extends Key | undefined = undefined>(
    prefix: Key,
    options?: AtSnapshot<ScanOptions> & ListingShape<KeysOnly, Delimiter>,
  ): AsyncIterable<Listed<KeysOnly, Delimiter>>;
  scan(...given: Overloaded<Key, ScanOptions>): AsyncIterable<ScanItem> {
    const { keys } = this.#source;
    const options = keys.range(withoutAfter(this.#inRange(withPrefix(optionCheckers.scan, given))));
    return keys.strip(scanPages(this.#listings, options, this.#begin(options)));
  }

  /**
   * Like `store.page`, but all pages show the same instant. The prefix defaults to that of the snapshot.
   *
   * @example
   * ```ts
   * await store.set('person/7', 'Ada');
   * await store.set('person/8', 'Grace');
   * await using snapshot = await store.snapshot('person/');
   * const { cursor } = await snapshot.page({ limit: 1 });
   * await store.delete('person/8');
   * const { entries } = await snapshot.page({ limit: 1, cursor });
   * console.log(entries.map((entry) => entry.text())); // => [ 'Grace' ]
   * ```
   */
  page<KeysOnly extends boolean = false, Delimiter extends Key | undefined = undefined>(
    ...options: [] | [AtSnapshot<PageOptions> & ListingShape<KeysOnly, Delimiter>]
  ): Promise<Page<Listed<KeysOnly, Delimiter>>>;
  page<KeysOnly extends boolean = false, Delimiter extends Key | undefined = undefined>(
    prefix: Key,
    options?: AtSnapshot<PageOptions> & ListingShape<KeysOnly, Delimiter>,
  ): Promise<Page<Listed<KeysOnly, Delimiter>>>;
  async page(...given: Overloaded<Key, PageOptions>): Promise<Page<ScanItem>> {
    const options = this.#inRange(withPrefix(optionCheckers.page, given));
    return this.#reads.add(readPage(this.#listings, options, this.#begin(options)));
  }

  /**
   * Like `store.count`. The prefix defaults to that of the snapshot.
   *
   * @example
   * ```ts
   * await store.set('person/7', 'Ada');
   * await using snapshot = await store.snapshot('person/');
   * await store.set('person/8', 'Grace');
   * console.log(await snapshot.count()); // => 1
   * ```
   */
  count(...options: [] | [AtSnapshot<CountOptions>]): Promise<number>;
  count(prefix: Key, options?: AtSnapshot<CountOptions>): Promise<number>;
  async count(...given: Overloaded<Key, CountOptions>): Promise<number> {
    const options = this.#source.keys.range(withoutAfter(this.#inRange(withPrefix(optionCheckers.count, given))));
    return this.#reads.add(countKeys(this.#listings, options, this.#begin(options)));
  }

  /**
   * Frees the snapshot after its reads in flight, also for others who have its id.
   * Never rejects: a snapshot expires by itself.
   *
   * @example
   * ```ts
   * const snapshot = await store.snapshot('person/');
   * try {
   *   console.log(await snapshot.count()); // => 0
   * } finally {
   *   await snapshot.release();
   * }
   * ```
   */
  async release(): Promise<void> {
    this.#hasEnded = true;
    if (!this.#reads.isIdle()) await (this.#idle ??= this.#reads.idle());
    await this.#source.held.release();
  }

  /**
   * At the end of an `await using` scope, releases the snapshot, unless its `id` was read or given.
   *
   * @example
   * ```ts
   * await using snapshot = await store.snapshot('person/');
   * console.log(await snapshot.count()); // => 0
   * ```
   */
  async [Symbol.asyncDispose](): Promise<void> {
    if (!this.#hasEnded && !this.#isShared) return this.release();
    this.#hasEnded = true;
    this.#source.held.stopRenewing();
  }

  #getMany(names: readonly Key[], options: CallOptions): Promise<(Entry | undefined)[]> {
    const { connection, keys, held } = this.#source;
    optionCheckers.snapshotGet.check(options);
    const stored = names.map((name) => keyBytes(keys.key(name)));
    return this.#reads.add(getFromSnapshot(connection.caller, held, stored, this.#begin(options)));
  }

  #inRange<Options extends Pick<ScanOptions, 'prefix' | 'consistency'>>(options: Options): Options {
    if (options.consistency === 'latest') {
      throw invalidArgument("A snapshot shows one instant. To read with consistency 'latest', call the store.");
    }
    return { ...options, prefix: options.prefix ?? this.#source.prefix };
  }

  #begin(options: CallOptions): CallLimits {
    const { connection, held } = this.#source;
    connection.nestedCalls.noteRead('A read of a snapshot', 'the methods of tx');
    // The nodes would still serve it while its keys are unchanged, so the mistake would show only under load.
    if (this.#hasEnded) throw invalidArgument('This snapshot has ended. Await its reads within its scope.');
    held.isUsed = true;
    return connection.limits(options);
  }
}

// A scan counts itself, from its first iteration.
trackMethods(Snapshot, { scan: 'untracked', release: 'cleanup' });
traceMethods(Snapshot, 'snapshot.');
