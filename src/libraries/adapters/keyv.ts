/**
 * A storage adapter for Keyv 5 and 6:
 *
 *     const keyv = new Keyv(new KeyvFlotilla('localhost:7001'), { namespace: 'sessions' });
 *
 * Keyv 6 wraps it in one bridge per Keyv instance, which passes relative TTLs and keys of the form `namespace::key`.
 * Declaring Keyv 6's own contract instead would give all instances that share a store the same namespace.
 *
 * It imports nothing from `keyv`, not even types, so the package does not depend on it.
 */
import { EventEmitter } from 'node:events';
import { ttlMsMax } from '../../api/ttl.ts';
import { isEventLoopTurnOver, waitForEventLoopTurn } from '../../base/event-loop-turns.ts';
import { setImmediate } from '../../base/real-timers.ts';
import type { ConnectOptions } from '../../client/connect.ts';
import { invalidArgument } from '../../client/flotilla-error.ts';
import { AdapterConnection, type Source } from './connection.ts';
import { KeyvInstances } from './keyv-instances.ts';
import { hasExpired, type KeyvKey } from './keyv-layouts.ts';
import { KeyvRecords } from './keyv-records.ts';
import { PendingWrites } from './pending-writes.ts';

export type KeyvFlotillaOptions = ConnectOptions;

export interface KeyvFlotillaEntry {
  readonly key: string;
  readonly value: unknown;
  /** In milliseconds. */
  readonly ttl?: number | undefined;
}

/** The limit for one `setMany` or `deleteMany`. Without it, the writes of a long list would time out in the queue. */
const writesInFlightMax = 256;

/**
 * Methods reject with a FlotillaError. There is no `has`: Keyv's fallback also checks the expiry time inside the value,
 * so it agrees with `get`. With `has` and `hasMany`, the bridge of Keyv 6 would also stop prefixing the keys.
 */
export class KeyvFlotilla extends EventEmitter {
  /** Keyv 5 offers `iterator()` only for a fixed list of dialects. It uses the name for nothing else. */
  readonly #opts: Record<string, unknown> = { dialect: 'redis' };
  readonly #connection: AdapterConnection;
  readonly #records: KeyvRecords;
  readonly #pending = new PendingWrites();
  readonly #instances = new KeyvInstances();

  /**
   * Takes the arguments of `connect`, or a store, which it does not close.
   *
   * @example
   * ```ts
   * import { KeyvFlotilla } from 'flotilla/keyv';
   * import { Keyv } from 'keyv';
   *
   * // Without `throwOnErrors`, Keyv 5 hides most failures.
   * const keyv = new Keyv(new KeyvFlotilla(store), { namespace: 'sessions', throwOnErrors: true });
   * await keyv.set('ada', { theme: 'dark' }, 3_600_000);
   * console.log(await keyv.get('ada')); // => { theme: 'dark' }
   * ```
   */
  constructor(servers: Source, options: KeyvFlotillaOptions = {}) {
    super();
    if (Object.hasOwn(Object(options) as object, 'namespace')) {
      throw invalidArgument('Pass the namespace to Keyv, as in new Keyv(store, { namespace }), and not to the store.');
    }
    this.#connection = new AdapterConnection(servers, options);
    this.#records = new KeyvRecords(this.#connection.store);
  }

  /** Assigned by Keyv 5. */
  get namespace(): string | undefined {
    return this.#instances.namespace;
  }

  set namespace(namespace: string | undefined) {
    this.#instances.assign(namespace);
  }

  /** Keyv 5 reads this when it is given the store, but not when it changes its namespace. */
  get opts(): Record<string, unknown> {
    this.#instances.addKeyv5();
    return this.#opts;
  }

  /** Keyv 6 reads this when it is given the store, and that is the only sign of its version. */
  get capabilities(): undefined {
    this.#instances.addKeyv6();
    return undefined;
  }

  async get<Value = string>(key: string): Promise<Value | undefined> {
    try {
      return (await this.getMany<Value>([key]))[0];
    } catch (error) {
      // Keyv 5 emits the errors of other methods, but turns this one into a silent miss.
      if (this.#instances.isKeyv5 && this.listenerCount('error') > 0) this.emit('error', error);
      throw error;
    }
  }

  async getMany<Value = string>(keys: readonly string[]): Promise<(Value | undefined)[]> {
    const places = keys.map((key) => this.#instances.placeOf(key));
    const texts = await this.#connection.read(() =>
      this.#pending.after(
        places.map(({ stored }) => stored),
        () => this.#instances.layout.read(this.#records, places),
      ),
    );
    return texts as (Value | undefined)[];
  }

  async set(key: string, value: unknown, ttlMs?: number): Promise<boolean> {
    const place = this.#instances.placeOf(key);
    const text = serialized(value);
    await this.#connection.write(() =>
      this.#pending.overwrite(place.stored, 'set', () =>
        this.#instances.layout.write(this.#records, place, text, ttlOption(ttlMs)),
      ),
    );
    return true;
  }

  /** Resolves to `true` for each entry. Keyv returns that array, although its adapter type declares `void`. */
  // oxlint-disable-next-line typescript/no-explicit-any
  async setMany(entries: readonly KeyvFlotillaEntry[]): Promise<any> {
    // Concurrent writes have no order, so only the last entry of a key is sent.
    const last = new Map(entries.map(({ key, value, ttl }) => [key, { text: serialized(value), ttl }]));
    const writes = [...last].map(([key, entry]) => ({ ...this.#instances.placeOf(key), ...entry }));
    await this.#writeEach(writes, (write) =>
      this.#instances.layout.write(this.#records, write, write.text, ttlOption(write.ttl)),
    );
    return entries.map(() => true);
  }

  async delete(key: string): Promise<boolean> {
    return (await this.#deleteEach([key])).size > 0;
  }

  /** Returns whether all the keys existed, as Keyv 5 does for a store without this method. Keyv 6 gets one per key. */
  async deleteMany(keys: readonly string[]): Promise<boolean> {
    const deleted = await this.#deleteEach(keys);
    if (this.#instances.isKeyv5) return keys.every((key) => deleted.has(key));
    return keys.map((key) => deleted.delete(key)) as unknown as boolean;
  }

  /**
   * Deletes the keys of the current namespace, and fails if instances of Keyv 5 have assigned several. Not atomic. Keyv 6
   * calls this only if it has no namespace.
   */
  async clear(): Promise<void> {
    this.#instances.checkClear();
    const { layout, namespace } = this.#instances;
    await this.#connection.write(() => this.#pending.after('all', () => layout.clear(this.#records, namespace)));
  }

  /**
   * Yields `[key, value]` in key order, except among keys of about 1 KiB or more. A namespace shows one instant.
   * Keyv 5 reads this property once, when it is given the store, so the function knows which instance calls it.
   */
  get iterator(): (namespace?: string) => AsyncGenerator<[string, string], void> {
    const { newest } = this.#instances;
    return (namespace = this.#instances.namespaceOf(newest)) => this.#entries(namespace);
  }

  /** Waits for calls in flight and closes its own connections, after which calls on them fail with `closed`. */
  async disconnect(): Promise<void> {
    // Keyv awaits its serializer and hooks before it passes a write on, so an earlier `set` may not have arrived yet.
    await new Promise((resolve) => setImmediate(resolve));
    await this.#connection.close();
  }

  async *#entries(namespace: string | undefined): AsyncGenerator<[string, string], void> {
    const { layout } = this.#instances;
    const entries = await this.#connection.read(() =>
      this.#pending.after('all', async () => layout.list(this.#records, namespace)),
    );
    // Each step may call the store, and runs in the context of the application's loop.
    const steps: AsyncIterableIterator<[string, string]> = {
      [Symbol.asyncIterator]: () => steps,
      next: () => this.#connection.outsideTransaction(() => entries.next()),
      return: () => entries.return(undefined),
    };
    for await (const entry of steps) {
      if (isEventLoopTurnOver()) await waitForEventLoopTurn();
      if (!hasExpired(entry[1])) yield entry;
    }
  }

  /** Returns the keys that existed. For Keyv 6, an expired key did not. */
  async #deleteEach(keys: readonly string[]): Promise<Set<string>> {
    const deleted = new Set<string>();
    const places = [...new Set(keys)].map((key) => this.#instances.placeOf(key));
    await this.#writeEach(places, async (place) => {
      if (await this.#instances.layout.delete(this.#records, place)) deleted.add(place.given);
    });
    return deleted;
  }

  /** After a failure, waits for the rest of the slice, so that none of its writes can overtake the caller's next one. */
  #writeEach<Item extends KeyvKey>(places: readonly Item[], write: (place: Item) => Promise<void>): Promise<void> {
    return this.#connection.write(() =>
      this.#pending.write(
        places.map(({ stored }) => stored),
        async () => {
          for (let at = 0; at < places.length; at += writesInFlightMax) {
            const writes = places.slice(at, at + writesInFlightMax).map((place) => write(place));
            await Promise.allSettled(writes);
            await Promise.all(writes);
          }
        },
      ),
    );
  }
}

export default KeyvFlotilla;

function serialized(value: unknown): string {
  if (typeof value === 'string') return value;
  throw invalidArgument("The value must be a string. Use Keyv's default serializer, or one that returns a string.");
}

/** Keyv enforces every TTL when it reads. The cluster's TTL frees the space, so it may be longer but never shorter. */
function ttlOption(ttlMs: number | undefined): { readonly ttl?: string } {
  const expires = typeof ttlMs === 'number' && ttlMs !== 0 && ttlMs <= ttlMsMax;
  return expires ? { ttl: `${Math.max(1, Math.ceil(ttlMs))}ms` } : {};
}
