/**
 * An `abstract-level` database in a cluster:
 *
 *     const db = new FlotillaLevel('localhost:7001', { namespace: 'shop', valueEncoding: 'json' });
 *
 * A key is stored as `level/{namespace}/key`. The tag puts the namespace in one partition, so a batch is a transaction.
 */
import { AbstractChainedBatch, AbstractLevel, type AbstractDatabaseOptions } from 'abstract-level';
import { operationsMax } from '../../api/limits.ts';
import { FlotillaError, type ConnectOptions, type Store } from '../../client/connect.ts';
import { invalidArgument } from '../../client/flotilla-error.ts';
import { flexibleSize } from '../../client/library-hooks.ts';
import { getManyAtInstant } from '../common/at-instant.ts';
import { latest } from '../common/latest.ts';
import { AdapterConnection, type Source } from './connection.ts';
import { batchTooLarge, toLevelError } from './level-errors.ts';
import { FlotillaIterator, type IteratorOptions, type WriteOrder } from './level-iterator.ts';
import { divideOptions, unknownOption } from './level-options.ts';
import { bufferOf, isEmpty, rangeOf, type RangeOptions } from './level-range.ts';

export interface FlotillaLevelOptions<Key = string, Value = string>
  extends AbstractDatabaseOptions<Key, Value>, ConnectOptions {
  /** Names the database, as a directory does in `level`: 1 to 255 bytes of text without `{` or `}`. */
  readonly namespace: string;
}

type LevelOperation =
  | { readonly type: 'put'; readonly key: Buffer; readonly value: Buffer }
  | { readonly type: 'del'; readonly key: Buffer };

const manifest = {
  encodings: { buffer: true },
  has: true,
  permanence: true,
  signals: { iterators: true },
  implicitSnapshots: true,
  explicitSnapshots: false,
  // A namespace is only a prefix, so an empty one cannot be told from a missing one.
  createIfMissing: false,
  errorIfExists: false,
  getSync: false,
};

const namespaceBytesMax = 255;
/** The key bytes in one transaction of `clear`. It leaves space for JSON escapes within the default request size. */
const clearBytesMax = 1024 * 1024;

export class FlotillaLevel<Key = string, Value = string> extends AbstractLevel<Buffer, Key, Value> {
  readonly namespace: string;
  readonly #prefix: Buffer;
  readonly #unknownOptions: readonly string[];
  readonly #connect: () => AdapterConnection;
  readonly #order: WriteOrder = { firstReads: new Set(), writes: 0 };
  /** Replaced on close, because the database can be reopened. */
  #connection: AdapterConnection;

  /**
   * `servers` and the other options are those of `connect`. It may instead be a store, which `close` leaves open.
   * Throws a FlotillaError if an argument is invalid.
   *
   * @example
   * ```ts
   * import { FlotillaLevel } from 'flotilla/level';
   *
   * const db = new FlotillaLevel<string, { balance: number }>(store, { namespace: 'bank', valueEncoding: 'json' });
   * await db.put('ada', { balance: 70 });
   * console.log(await db.get('ada')); // => { balance: 70 }
   * await db.close();
   * ```
   */
  constructor(servers: Source, options: FlotillaLevelOptions<Key, Value>) {
    checkLibrary();
    // Arguments are checked first, because the base constructor schedules `open()`.
    const prefix = prefixOf(options);
    const { forConnect, forLevel, unknown } = divideOptions(options);
    const connect = (): AdapterConnection => new AdapterConnection(servers, forConnect);
    const connection = connect();
    super(manifest, forLevel);
    this.namespace = options.namespace;
    this.#prefix = prefix;
    this.#unknownOptions = unknown;
    this.#connect = connect;
    this.#connection = connection;
  }

  /** Reads one key, so that a wrong address or token is reported by `open()`. */
  protected async _open({ errorIfExists }: { readonly errorIfExists?: boolean }): Promise<void> {
    // Level passes any option to `postopen` hooks, which can only be added after the constructor.
    const [unknown] = this.#unknownOptions;
    if (unknown !== undefined && Reflect.get(this.hooks.postopen, 'noop') === true) throw unknownOption(unknown);
    try {
      await this.#connection.read((store) =>
        errorIfExists === true ? this.#checkEmpty(store) : store.get(this.#prefix),
      );
    } catch (error) {
      await this._close();
      throw error;
    }
  }

  protected async _close(): Promise<void> {
    await this.#connection.close();
    this.#connection = this.#connect();
  }

  protected async _get(key: Buffer): Promise<Buffer | undefined> {
    const entry = await this.#run('read', (store) => store.get(this.#storedKey(key)));
    return entry && bufferOf(entry.value);
  }

  protected async _getMany(keys: readonly Buffer[]): Promise<(Buffer | undefined)[]> {
    const stored = keys.map((key) => this.#storedKey(key));
    const entries = await this.#run('read', (store) => getManyAtInstant(store, stored));
    return entries.map((entry) => entry && bufferOf(entry.value));
  }

  protected async _has(key: Buffer): Promise<boolean> {
    return (await this._get(key)) !== undefined;
  }

  protected async _hasMany(keys: readonly Buffer[]): Promise<boolean[]> {
    return (await this._getMany(keys)).map((value) => value !== undefined);
  }

  protected async _put(key: Buffer, value: Buffer): Promise<void> {
    const stored = this.#storedKey(key);
    const own = Buffer.from(value);
    await this.#write((store) => store.set(stored, own));
  }

  protected async _del(key: Buffer): Promise<void> {
    const stored = this.#storedKey(key);
    await this.#write((store) => store.delete(stored));
  }

  /** Safety: a batch is exactly one transaction. One that is too large is refused, and never split. */
  protected async _batch(operations: readonly LevelOperation[]): Promise<void> {
    if (operations.length > operationsMax) {
      throw batchTooLarge(
        invalidArgument(`It has ${operations.length} operations; at most ${operationsMax} are allowed.`),
      );
    }
    const then = operations.map((operation) => {
      const key = this.#storedKey(operation.key);
      if (operation.type === 'del') return deletion(key);
      return { op: 'put', key, value: Buffer.from(operation.value) } as const;
    });
    await this.#write(async (store) => {
      try {
        await store.txn({ then });
      } catch (error) {
        const tooLarge = error instanceof FlotillaError && error.code === 'value_too_large';
        throw tooLarge && then.length > 1 ? batchTooLarge(error) : error;
      }
    });
  }

  /** Deletes in the order of the range, one transaction at a time. Not atomic. */
  protected async _clear(options: RangeOptions): Promise<void> {
    const range = rangeOf(this.#prefix, options);
    const limit = options.limit < 0 ? Infinity : options.limit;
    if (isEmpty(range)) return;
    const scan = { ...range, limit, pageSize: operationsMax, ...flexibleSize, ...latest, keysOnly: true } as const;
    await this.#write(async (store) => {
      let keys: Buffer[] = [];
      let bytes = 0;
      for await (const item of store.scan(scan)) {
        const key = Buffer.from(item.key);
        keys.push(key);
        bytes += key.length;
        if (keys.length < operationsMax && bytes < clearBytesMax) continue;
        await deleteKeys(store, keys);
        [keys, bytes] = [[], 0];
      }
      if (keys.length > 0) await deleteKeys(store, keys);
    });
  }

  protected _chainedBatch(): ChainedBatch<this> {
    return new ChainedBatch(this, (operations) => this._batch(operations));
  }

  protected _iterator(options: IteratorOptions): FlotillaIterator<this> {
    return new FlotillaIterator(
      this,
      { connection: this.#connection, prefix: this.#prefix, order: this.#order },
      options,
    );
  }

  async #checkEmpty(store: Store): Promise<undefined> {
    for await (const _ of store.scan({ prefix: this.#prefix, keysOnly: true, limit: 1, ...latest })) {
      throw invalidArgument(`The namespace ${JSON.stringify(this.namespace)} has keys, and errorIfExists is set.`);
    }
  }

  #storedKey(key: Buffer): Buffer {
    return Buffer.concat([this.#prefix, key]);
  }

  /**
   * Waits until the iterators that were created earlier have found their instants. So `call` must use copies of the
   * application's buffers.
   */
  #write(call: (store: Store) => Promise<unknown>): Promise<unknown> {
    const { firstReads } = this.#order;
    this.#order.writes += 1;
    return this.#run('write', async (store) => {
      if (firstReads.size > 0) await Promise.all(firstReads);
      return call(store);
    });
  }

  async #run<Result>(kind: 'read' | 'write', call: (store: Store) => Promise<Result>): Promise<Result> {
    try {
      return await this.#connection[kind](call);
    } catch (error) {
      throw toLevelError(error);
    }
  }
}

/** Copies each operation when it is added, as `classic-level` does. The default would keep the caller's buffers. */
class ChainedBatch<Database> extends AbstractChainedBatch<Database, Buffer, Buffer> {
  readonly #commit: (operations: readonly LevelOperation[]) => Promise<void>;
  #operations: LevelOperation[] = [];

  constructor(db: Database, commit: (operations: readonly LevelOperation[]) => Promise<void>) {
    super(db);
    this.#commit = commit;
  }

  protected _put(key: Buffer, value: Buffer): void {
    this.#operations.push({ type: 'put', key: Buffer.from(key), value: Buffer.from(value) });
  }

  protected _del(key: Buffer): void {
    this.#operations.push({ type: 'del', key: Buffer.from(key) });
  }

  protected _clear(): void {
    this.#operations = [];
  }

  protected _write(): Promise<void> {
    return this.#commit(this.#operations);
  }
}

/** Takes several transactions if a node accepts only smaller ones. */
async function deleteKeys(store: Store, keys: readonly Buffer[]): Promise<void> {
  try {
    await store.txn({ then: keys.map(deletion) });
  } catch (error) {
    if (keys.length === 1 || !(error instanceof FlotillaError && error.code === 'value_too_large')) throw error;
    const half = Math.ceil(keys.length / 2);
    await deleteKeys(store, keys.slice(0, half));
    await deleteKeys(store, keys.slice(half));
  }
}

function deletion(key: Buffer): { readonly op: 'delete'; readonly key: Buffer } {
  return { op: 'delete', key };
}

/**
 * Safety: the name is not empty and has no brace, so it is the whole tag, whatever braces a key contains. The closing
 * brace also ends it, so no prefix starts with another. Unpaired surrogates would give two names the same UTF-8.
 */
function prefixOf(options: { readonly namespace?: unknown } | undefined): Buffer {
  const namespace = options?.namespace;
  const isName = typeof namespace === 'string' && /^[^{}\p{Surrogate}]+$/u.test(namespace);
  if (isName && Buffer.byteLength(namespace) <= namespaceBytesMax) return Buffer.from(`level/{${namespace}}/`);
  throw invalidArgument(
    `namespace must be 1 to ${namespaceBytesMax} bytes of text without { or }, as in ` +
      "new FlotillaLevel('localhost:7001', { namespace: 'shop' }).",
  );
}

/** `flotilla-client` uses the application's version. Version 1 would wait for callbacks forever, and 3 added `has`. */
function checkLibrary(): void {
  if ('has' in AbstractLevel.prototype) return;
  throw invalidArgument('The installed abstract-level is too old. Run "npm install abstract-level@3".');
}
