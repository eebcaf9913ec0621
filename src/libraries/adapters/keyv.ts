/**
 * A storage adapter for Keyv 5 and 6:
 *
 *     const keyv = new Keyv(new KeyvFlotilla('localhost:7001'), { namespace: 'sessions' });
 *
 * The two versions call it differently. Keyv 5 passes keys that start with its namespace, and TTLs. Keyv 6 passes plain
 * keys, and the times at which they expire.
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
import { hasExpired, keyv5Layout, Keyv6Layout, type Layout } from './keyv-layouts.ts';
import type { Expiry } from './keyv-records.ts';
import { warn } from './outage.ts';
import { PendingWrites } from './pending-writes.ts';

export type KeyvFlotillaOptions = ConnectOptions;

export interface KeyvFlotillaEntry {
  readonly key: string;
  readonly value: unknown;
  /** From Keyv 5, in milliseconds. */
  readonly ttl?: number | undefined;
  /** From Keyv 6, in milliseconds since the epoch. */
  readonly expires?: number | undefined;
}

/** The limit for one `setMany` or `deleteMany`. Without it, the writes of a long list would time out in the queue. */
const writesInFlightMax = 256;

/** Serves one namespace. Methods reject with a FlotillaError. */
export class KeyvFlotilla extends EventEmitter {
  /** Keyv 5 offers `iterator()` only for a fixed list of dialects. It uses the name for nothing else. */
  readonly #opts: Record<string, unknown> = { dialect: 'redis' };
  readonly #connection: AdapterConnection;
  readonly #pending = new PendingWrites();
  readonly #instances = new KeyvInstances();
  /** Reset whenever the version or namespace may have changed. */
  #knownLayout: Layout | undefined;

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
    this.on('newListener', (event) => event === 'error' && this.#instances.onErrorListener());
  }

  /** Assigned by Keyv. */
  get namespace(): string | undefined {
    this.#instances.onNamespaceRead();
    return this.#instances.namespace;
  }

  set namespace(namespace: string | undefined) {
    this.#knownLayout = undefined;
    this.#instances.onNamespaceAssigned(namespace);
  }

  /** Keyv 5 reads this when it is given the store. */
  get opts(): Record<string, unknown> {
    this.#instances.onOptsRead();
    return this.#opts;
  }

  /** Keyv 6 reads this when it is given the store. With `expires`, it calls the store directly and assigns its namespace. */
  get capabilities(): { readonly expires: true } | undefined {
    this.#knownLayout = undefined;
    this.#instances.onCapabilitiesRead();
    if (!this.#instances.isKeyv6) return undefined;
    // Keyv 6 requires these. Keyv 5 gets none, because its fallback also checks the expiry time inside the value.
    Object.assign(this, {
      has: async (key: string): Promise<boolean> => (await this.get(key)) !== undefined,
      hasMany: async (keys: string[]): Promise<boolean[]> => (await this.getMany(keys)).map((it) => it !== undefined),
    });
    return { expires: true };
  }

  async get<Value = string>(key: string): Promise<Value | undefined> {
    try {
      return (await this.getMany<Value>([key]))[0];
    } catch (error) {
      // Keyv 5 emits the errors of other methods, but turns this one into a silent miss.
      if (!this.#instances.isKeyv6 && this.listenerCount('error') > 0) this.emit('error', error);
      throw error;
    }
  }

  async getMany<Value = string>(keys: readonly string[]): Promise<(Value | undefined)[]> {
    const layout = this.#layout;
    const stored = keys.map((key) => layout.storedKey(key));
    const texts = await this.#connection.read(() => this.#pending.after(stored, () => layout.read(keys)));
    return texts as (Value | undefined)[];
  }

  /** `ttlOrExpires` is the `ttl` or `expires` of an entry. */
  async set(key: string, value: unknown, ttlOrExpires?: number): Promise<boolean> {
    const layout = this.#layout;
    const text = serialized(value);
    const expiry = this.#expiryOf({ ttl: ttlOrExpires, expires: ttlOrExpires });
    await this.#connection.write(() =>
      this.#pending.overwrite(layout.storedKey(key), 'set', () => layout.write(key, text, expiry)),
    );
    return true;
  }

  /** Resolves to `true` for each entry. Keyv returns that array, although its adapter type declares `void`. */
  // oxlint-disable-next-line typescript/no-explicit-any
  async setMany(entries: readonly KeyvFlotillaEntry[]): Promise<any> {
    // Concurrent writes have no order, so only the last entry of a key is sent.
    const last = new Map(
      entries.map((entry) => [entry.key, [serialized(entry.value), this.#expiryOf(entry)] as const]),
    );
    await this.#writeEach([...last], (layout, key, [text, expiry]) => layout.write(key, text, expiry));
    return entries.map(() => true);
  }

  async delete(key: string): Promise<boolean> {
    return (await this.#deleteEach([key])).size > 0;
  }

  /** Returns whether all the keys existed, as Keyv 5 does for a store without this method. Keyv 6 gets one per key. */
  async deleteMany(keys: readonly string[]): Promise<boolean> {
    const deleted = await this.#deleteEach(keys);
    if (!this.#instances.isKeyv6) return keys.every((key) => deleted.has(key));
    return keys.map((key) => deleted.delete(key)) as unknown as boolean;
  }

  /** Deletes the keys of the namespace. Not atomic. */
  async clear(): Promise<void> {
    const layout = this.#layout;
    try {
      await this.#connection.write(() => this.#pending.after('all', () => layout.clear()));
    } catch (error) {
      // By default, Keyv 5 catches the error and resolves, with no result that would show it.
      if (!this.#instances.isKeyv6) warn(error);
      throw error;
    }
  }

  /** Yields `[key, value]` in key order, except among keys of about 1 KiB or more. A namespace shows one instant. */
  async *iterator(_namespace?: string): AsyncGenerator<[string, string], void> {
    const layout = this.#layout;
    const entries = await this.#connection.read(() => this.#pending.after('all', async () => layout.list()));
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

  /** Waits for calls in flight and closes its own connections, after which calls on them fail with `closed`. */
  async disconnect(): Promise<void> {
    // Keyv awaits its serializer and hooks before it passes a write on, so an earlier `set` may not have arrived yet.
    await new Promise((resolve) => setImmediate(resolve));
    await this.#connection.close();
  }

  get #layout(): Layout {
    const { isKeyv6, namespace = '' } = this.#instances;
    const { store } = this.#connection;
    return (this.#knownLayout ??= isKeyv6 ? new Keyv6Layout(store, namespace) : keyv5Layout(store, namespace));
  }

  /** Keyv enforces every TTL when it reads. The cluster's TTL frees the space, so it may be longer but never shorter. */
  #expiryOf({ ttl, expires }: Pick<KeyvFlotillaEntry, 'ttl' | 'expires'>): Expiry {
    const ttlMs = this.#instances.isKeyv6 ? (expires ?? Infinity) - Date.now() : ttl || Infinity;
    return ttlMs <= ttlMsMax ? { ttl: `${Math.max(1, Math.ceil(ttlMs))}ms` } : {};
  }

  /** Returns the keys that existed. For Keyv 6, an expired key did not. */
  async #deleteEach(keys: readonly string[]): Promise<Set<string>> {
    const deleted = new Set<string>();
    const distinct = [...new Set(keys)].map((key) => [key, undefined] as const);
    await this.#writeEach(distinct, async (layout, key) => {
      if (await layout.delete(key)) deleted.add(key);
    });
    return deleted;
  }

  /** After a failure, waits for the rest of the slice, so that none of its writes can overtake the caller's next one. */
  #writeEach<Item>(
    entries: readonly (readonly [key: string, item: Item])[],
    write: (layout: Layout, key: string, item: Item) => Promise<void>,
  ): Promise<void> {
    const layout = this.#layout;
    return this.#connection.write(() =>
      this.#pending.write(
        entries.map(([key]) => layout.storedKey(key)),
        async () => {
          for (let at = 0; at < entries.length; at += writesInFlightMax) {
            const writes = entries.slice(at, at + writesInFlightMax).map(([key, item]) => write(layout, key, item));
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
