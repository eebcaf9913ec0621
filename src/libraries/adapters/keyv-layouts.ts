/** Where the Keyv adapter stores the keys of one namespace. Both versions of Keyv use `keyv/NAMESPACE/NAMESPACE:KEY`. */
import type { Store } from '../../client/connect.ts';
import { hasCode } from '../../client/flotilla-error.ts';
import { latest } from '../common/latest.ts';
import { LegacyKeys, legacyPrefix } from './keyv-legacy-keys.ts';
import { KeyvRecords, type Expiry } from './keyv-records.ts';

/** Takes and yields keys as Keyv passes them. */
export interface Layout {
  storedKey(key: string): string;
  read(keys: readonly string[]): Promise<(string | undefined)[]>;
  write(key: string, text: string, expiry: Expiry): Promise<void>;
  /** Returns whether the key existed. */
  delete(key: string): Promise<boolean>;
  list(): AsyncGenerator<[key: string, text: string]>;
  clear(): Promise<void>;
}

/** Keyv 5 passes keys of the form `namespace:key`. */
export function keyv5Layout(store: Store, namespace: string): Layout {
  const records = new KeyvRecords(store, namespace);
  const prefix = prefixOf(namespace);
  return {
    storedKey: (key) => prefix + key,
    read: (keys) => records.getMany(keys.map((key) => prefix + key)),
    write: (key, text, expiry) => records.set(prefix + key, text, expiry),
    delete: (key) => records.delete(prefix + key),
    list: () => records.list(prefix),
    clear: () => records.clear(prefix),
  };
}

const separator = '::';
/** Keyv 5's default. Keyv 6 has none. */
const defaultNamespace = 'keyv';
/** No namespace has this prefix, because `%` is escaped in their names. */
const markerPrefix = 'keyv/%/';
const markedKeysAtOnce = 256;

/**
 * Keyv 6 passes keys without their namespace. Versions up to 0.9 got them joined as `namespace::key`, and split that text
 * at the first `::`, which therefore decides the place.
 *
 * Without a namespace, the key `fe80::1` thus lies among those of the namespace `fe80`. So that `list` and `clear` find it,
 * it gets a *marker*, `keyv/%/fe80::1`, which is written and deleted in the same transaction.
 */
export class Keyv6Layout implements Layout {
  readonly #records: KeyvRecords;
  readonly #legacyKeys: LegacyKeys;
  /** The namespace with its separator, or empty. */
  readonly #start: string;

  constructor(store: Store, namespace: string) {
    this.#start = namespace === '' ? '' : namespace + separator;
    this.#records = new KeyvRecords(store, namespace === '' ? defaultNamespace : namespace);
    this.#legacyKeys = new LegacyKeys(this.#records, this.#start);
  }

  storedKey(key: string): string {
    const joined = this.#start + key;
    const end = joined.indexOf(separator);
    const [namespace, rest] =
      end > 0 ? [joined.slice(0, end), joined.slice(end + separator.length)] : [defaultNamespace, joined];
    return `${prefixOf(namespace)}${namespace}:${rest}`;
  }

  async read(keys: readonly string[]): Promise<(string | undefined)[]> {
    const [legacy, current] = await Promise.all([
      this.#legacyKeys.read(keys),
      this.#records.getMany(keys.map((key) => this.storedKey(key))),
    ]);
    const texts = current.map((text, index) => legacy[index] ?? text);
    return texts.map((text) => (text === undefined || hasExpired(text) ? undefined : text));
  }

  async write(key: string, text: string, expiry: Expiry): Promise<void> {
    const [legacy] = await this.#legacyKeys.read([key]);
    // An older value must not reappear when the legacy key expires.
    if (legacy !== undefined) await this.#records.delete(this.storedKey(key));
    const place = legacy === undefined ? this.storedKey(key) : this.#legacyKey(key);
    await this.#records.set(place, text, expiry, this.#markerOf(key));
  }

  async delete(key: string): Promise<boolean> {
    // The legacy key goes last, so that a crash does not uncover an older value.
    const [[legacy], current] = await Promise.all([
      this.#legacyKeys.read([key]),
      this.#records.take(this.storedKey(key), this.#markerOf(key)),
    ]);
    if (legacy !== undefined) await this.#records.delete(this.#legacyKey(key));
    const text = legacy ?? current;
    return text !== undefined && !hasExpired(text);
  }

  async *list(): AsyncGenerator<[string, string]> {
    const listed = new Set<string>();
    for await (const entry of this.#listLegacy()) {
      listed.add(entry[0]);
      yield entry;
    }
    for await (const entry of this.#records.list(this.storedKey(''))) if (!listed.has(entry[0])) yield entry;
    for await (const entries of this.#markedPages()) yield* entries;
  }

  async clear(): Promise<void> {
    await this.#records.clear(this.storedKey(''));
    for await (const [key] of this.#listLegacy()) await this.#records.delete(this.#legacyKey(key));
    for await (const entries of this.#markedPages()) await Promise.all(entries.map(([key]) => this.delete(key)));
  }

  #legacyKey(key: string): string {
    return legacyPrefix + this.#start + key;
  }

  #markerOf(key: string): string | undefined {
    return this.#start === '' && key.indexOf(separator) > 0 ? markerPrefix + key : undefined;
  }

  /** Safety: without a namespace, it omits the keys of all namespaces, which have the same prefix. */
  async *#listLegacy(): AsyncGenerator<[string, string]> {
    for await (const entry of this.#legacyKeys.list()) if (this.#markerOf(entry[0]) === undefined) yield entry;
  }

  /** Yields the marked keys that exist, with their texts. */
  async *#markedPages(): AsyncGenerator<[string, string][]> {
    const keys: string[] = [];
    const readListed = async (page: readonly string[]): Promise<[string, string][]> =>
      (await this.read(page)).flatMap((text, at) => (text === undefined ? [] : [[page[at] as string, text]]));
    for await (const [key] of this.#markers()) {
      if (keys.push(key) === markedKeysAtOnce) yield await readListed(keys.splice(0));
    }
    if (keys.length > 0) yield await readListed(keys);
  }

  /** A token without a grant for markers can write no key that needs one. */
  async *#markers(): AsyncGenerator<[string, string]> {
    try {
      if (this.#start === '') yield* this.#records.list(markerPrefix, latest);
    } catch (error) {
      if (!hasCode(error, 'forbidden')) throw error;
    }
  }
}

/**
 * Reads the deadline from a value of Keyv's default serializer, because TTLs pause while the cluster is down. Keyv
 * checks it too. But Keyv 6 can be told not to, and the iterator of Keyv 5.0 deletes an expired entry without awaiting
 * that, so a failure would end the process.
 */
export function hasExpired(text: string): boolean {
  const deadline = /[{,]"expires":(\d{13}(?:\.\d+)?)\}$/.exec(text.slice(-40))?.[1];
  return deadline !== undefined && Date.now() > Number(deadline);
}

/**
 * Keyv's own `namespace:` does not separate namespaces: it is optional, and `a:` is a prefix of `a:b:`. The escaped
 * name has no slash, so no prefix starts with another, and no brace, so the keys spread over all partitions.
 */
function prefixOf(namespace: string): string {
  return `keyv/${namespace.replaceAll(/[%/{}]/g, encodeURIComponent)}/`;
}
