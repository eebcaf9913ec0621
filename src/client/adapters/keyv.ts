/**
 * A storage adapter for Keyv 5:
 *
 *     const keyv = new Keyv(new KeyvFlotilla('localhost:7001'), { namespace: 'sessions' });
 *
 * It imports nothing from `keyv`, not even types, so the package does not depend on it.
 */
import { EventEmitter } from 'node:events';
import { ttlMsMax } from '../../api/ttl.ts';
import type { ConnectOptions } from '../connect.ts';
import { invalidArgument } from '../flotilla-error.ts';
import { Connection } from './connection.ts';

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
 * so it agrees with `get`.
 */
export class KeyvFlotilla extends EventEmitter {
  /** Keyv 5 offers `iterator()` only for a fixed list of dialects. It uses the name for nothing else. */
  readonly opts: Record<string, unknown> = { dialect: 'etcd' };
  readonly #connection: Connection;
  #namespace: string | undefined;
  readonly #assignedNamespaces = new Set<string>();

  /** Takes the arguments of `connect`. */
  constructor(servers: string | readonly string[], options: KeyvFlotillaOptions = {}) {
    super();
    if (Object.hasOwn(Object(options) as object, 'namespace')) {
      throw invalidArgument('Pass the namespace to Keyv, as in new Keyv(store, { namespace }), and not to the store.');
    }
    this.#connection = new Connection(servers, options);
  }

  /** Assigned by Keyv. */
  get namespace(): string | undefined {
    return this.#namespace;
  }

  set namespace(namespace: string | undefined) {
    this.#namespace = namespace;
    if (namespace !== undefined) this.#assignedNamespaces.add(namespace);
  }

  async get<Value = string>(key: string): Promise<Value | undefined> {
    try {
      const entry = await this.#connection.run((store) => store.get(this.#storedKey(key)));
      return entry?.text() as Value | undefined;
    } catch (error) {
      // Keyv emits the errors of other methods, but turns this one into a silent miss.
      if (this.listenerCount('error') > 0) this.emit('error', error);
      throw error;
    }
  }

  async getMany<Value = string>(keys: readonly string[]): Promise<(Value | undefined)[]> {
    const entries = await this.#connection.run((store) => store.getMany(keys.map((key) => this.#storedKey(key))));
    return entries.map((entry) => entry?.text() as Value | undefined);
  }

  async set(key: string, value: unknown, ttlMs?: number): Promise<boolean> {
    await this.#connection.run((store) => store.set(this.#storedKey(key), serialized(value), ttlOption(ttlMs)));
    return true;
  }

  /** Resolves to `true` for each entry. Keyv returns that array, although its adapter type declares `void`. */
  // oxlint-disable-next-line typescript/no-explicit-any
  async setMany(entries: readonly KeyvFlotillaEntry[]): Promise<any> {
    // Concurrent writes have no order, so only the last entry of a key is sent.
    const last = new Map(
      entries.map(({ key, value, ttl }) => [this.#storedKey(key), { text: serialized(value), ttl }]),
    );
    await this.#connection.run((store) =>
      inSlices([...last], ([key, { text, ttl }]) => store.set(key, text, ttlOption(ttl))),
    );
    return entries.map(() => true);
  }

  async delete(key: string): Promise<boolean> {
    return (await this.#connection.run((store) => store.delete(this.#storedKey(key)))).deleted;
  }

  /** Returns whether all the keys existed, as Keyv does for a store without this method. */
  async deleteMany(keys: readonly string[]): Promise<boolean> {
    const distinct = [...new Set(keys.map((key) => this.#storedKey(key)))];
    const results = await this.#connection.run((store) => inSlices(distinct, (key) => store.delete(key)));
    return results.every(({ deleted }) => deleted);
  }

  /** Deletes the keys of the current namespace. Not atomic. */
  async clear(): Promise<void> {
    await this.#connection.run((store) => store.deletePrefix(prefixOf(this.#namespace)));
  }

  /** Yields `[key, value]` in key order. Not a snapshot. */
  async *iterator(namespace = this.#namespace): AsyncGenerator<[string, string], void> {
    const prefix = prefixOf(namespace);
    const entries = await this.#connection.run(async (store) => store.scan({ prefix }));
    for await (const { key, text } of entries) {
      // Other clients can write keys that are not UTF-8. Keyv cannot name those.
      if (typeof key === 'string') yield [key.slice(prefix.length), text()];
    }
  }

  /** Waits for calls in flight and closes the connections. Later calls fail with `closed`. */
  disconnect(): Promise<void> {
    return this.#connection.close();
  }

  #storedKey(key: string): string {
    return prefixOf(this.#namespaceOf(key)) + key;
  }

  /**
   * Keyv instances that share a store overwrite each other's `namespace`. Each prefixes its keys with `namespace:`, so
   * a key still identifies its owner, and is stored where an unshared store would look for it.
   */
  #namespaceOf(key: string): string | undefined {
    if (this.#assignedNamespaces.size < 2) return this.#namespace;
    for (let end = key.lastIndexOf(':'); end > 0; end = key.lastIndexOf(':', end - 1)) {
      if (this.#assignedNamespaces.has(key.slice(0, end))) return key.slice(0, end);
    }
    return this.#namespace;
  }
}

export default KeyvFlotilla;

/**
 * Keyv's own `namespace:` does not separate namespaces: it is optional, and `a:` is a prefix of `a:b:`. The escaped
 * name has no slash, so no prefix starts with another, and no brace, so the keys spread over all partitions.
 */
function prefixOf(namespace = ''): string {
  return `keyv/${namespace.replaceAll(/[%/{}]/g, encodeURIComponent)}/`;
}

function serialized(value: unknown): string {
  if (typeof value === 'string') return value;
  throw invalidArgument("The value must be a string. Use Keyv's default serializer, or one that returns a string.");
}

/** After a failure, waits for the rest of the slice, so that none of its writes can overtake the caller's next one. */
async function inSlices<Item, Result>(
  items: readonly Item[],
  write: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  for (let at = 0; at < items.length; at += writesInFlightMax) {
    const writes = items.slice(at, at + writesInFlightMax).map(write);
    await Promise.allSettled(writes);
    results.push(...(await Promise.all(writes)));
  }
  return results;
}

/** Keyv enforces every TTL when it reads. The cluster's TTL frees the space, so it may be longer but never shorter. */
function ttlOption(ttlMs: number | undefined): { readonly ttl?: string } {
  const expires = typeof ttlMs === 'number' && ttlMs !== 0 && ttlMs <= ttlMsMax;
  return expires ? { ttl: `${Math.max(1, Math.ceil(ttlMs))}ms` } : {};
}
