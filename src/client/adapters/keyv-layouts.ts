/** Where the Keyv adapter stores a key. Both versions of Keyv use `keyv/NAMESPACE/NAMESPACE:KEY`. */
import type { Entry, SetOptions, Store } from '../connect.ts';
import { FlotillaError } from '../flotilla-error.ts';
import { BareKeys } from './keyv-bare-keys.ts';

export interface Place {
  /** The key as Keyv passed it. */
  readonly given: string;
  readonly stored: string;
}

export interface Layout {
  /** Called when Keyv makes the call, because the namespace may be reassigned while the call waits. */
  placeOf(key: string): Place;
  read(store: Store, places: readonly Place[]): Promise<(string | undefined)[]>;
  write(store: Store, place: Place, text: string, options: SetOptions): Promise<void>;
  /** Returns whether the key existed. */
  delete(store: Store, place: Place): Promise<boolean>;
  list(store: Store, namespace: string | undefined): AsyncIterable<[key: string, text: string]>;
  clear(store: Store, namespace: string | undefined): Promise<void>;
}

/** Keyv 5 assigns its namespace to the store, and passes keys of the form `namespace:key`. */
export class Keyv5Layout implements Layout {
  namespace: string | undefined;
  isAssigned = false;
  readonly #assigned = new Set<string>();

  assign(namespace: string | undefined): void {
    this.namespace = namespace;
    this.isAssigned = true;
    if (namespace !== undefined) this.#assigned.add(namespace);
  }

  placeOf(key: string): Place {
    return { given: key, stored: prefixOf(this.#namespaceOf(key)) + key };
  }

  async read(store: Store, places: readonly Place[]): Promise<(string | undefined)[]> {
    return (await store.getMany(places.map(({ stored }) => stored))).map((entry) => entry?.text());
  }

  async write(store: Store, { stored }: Place, text: string, options: SetOptions): Promise<void> {
    await store.set(stored, text, options);
  }

  async delete(store: Store, { stored }: Place): Promise<boolean> {
    return (await store.delete(stored)).deleted;
  }

  list(store: Store, namespace: string | undefined): AsyncIterable<[string, string]> {
    return entriesUnder(store, prefixOf(namespace));
  }

  async clear(store: Store, namespace: string | undefined): Promise<void> {
    await store.deletePrefix(prefixOf(namespace));
  }

  /**
   * Keyv instances that share a store overwrite each other's `namespace`. Each prefixes its keys with `namespace:`, so
   * a key still identifies its owner, and is stored where an unshared store would look for it.
   */
  #namespaceOf(key: string): string | undefined {
    if (this.#assigned.size < 2) return this.namespace;
    for (let end = key.lastIndexOf(':'); end > 0; end = key.lastIndexOf(':', end - 1)) {
      if (this.#assigned.has(key.slice(0, end))) return key.slice(0, end);
    }
    return this.namespace;
  }
}

const separator = '::';
/** Keyv 5's default. Keyv 6 has none. */
const defaultNamespace = 'keyv';
/** Version 0.2 of the adapter stored the keys of Keyv 6 unchanged, after this prefix. */
const legacyPrefix = prefixOf('');

/**
 * Keyv 6 passes keys of the form `namespace::key`, or only `key`. A legacy key takes precedence and stays in its place
 * until it is deleted or expires, so that processes of version 0.2 go on sharing it.
 */
export class Keyv6Layout implements Layout {
  readonly bareKeys = new BareKeys();
  /** False once a read was forbidden: a role needs a grant only for its namespace. */
  #mayReadLegacy = true;

  placeOf(key: string): Place {
    const end = key.indexOf(separator);
    const [namespace, rest] =
      end > 0 ? [key.slice(0, end), key.slice(end + separator.length)] : [defaultNamespace, key];
    return { given: key, stored: `${prefixOf(namespace)}${namespace}:${rest}` };
  }

  async read(store: Store, places: readonly Place[]): Promise<(string | undefined)[]> {
    const [legacy, current] = await Promise.all([
      this.#readLegacy(store, places),
      store.getMany(places.map(({ stored }) => stored)),
    ]);
    const texts = current.map((entry, index) => (legacy[index] ?? entry)?.text());
    return texts.map((text) => (text === undefined || hasExpired(text) ? undefined : text));
  }

  async write(store: Store, place: Place, text: string, options: SetOptions): Promise<void> {
    const [[legacy]] = await Promise.all([
      this.#readLegacy(store, [place]),
      looksNamespaced(place.given) ? this.bareKeys.add(store, place.given, options) : this.bareKeys.confirm(store),
    ]);
    // An older value must not reappear when the legacy key expires.
    if (legacy !== undefined) await store.delete(place.stored);
    await store.set(legacy === undefined ? place.stored : legacyPrefix + place.given, text, options);
  }

  async delete(store: Store, place: Place): Promise<boolean> {
    const [[legacy], current] = await Promise.all([this.#readLegacy(store, [place]), store.get(place.stored)]);
    if (current !== undefined) await store.delete(place.stored);
    if (legacy !== undefined) await store.delete(legacyPrefix + place.given);
    if (looksNamespaced(place.given)) await this.bareKeys.remove(store, place.given);
    const entry = legacy ?? current;
    return entry !== undefined && !hasExpired(entry.text());
  }

  async *list(store: Store, namespace: string | undefined): AsyncGenerator<[string, string]> {
    const start = namespace === undefined || namespace === '' ? '' : namespace + separator;
    const listed = new Set<string>();
    for await (const entry of this.#listLegacy(store, start)) {
      listed.add(entry[0]);
      yield entry;
    }
    for await (const [rest, text] of entriesUnder(store, this.placeOf(start).stored)) {
      if (!listed.has(start + rest)) yield [start + rest, text];
    }
    if (start !== '') return;
    await this.bareKeys.confirm(store);
    for await (const keys of this.bareKeys.pages(store)) {
      const texts = await this.read(
        store,
        keys.map((key) => this.placeOf(key)),
      );
      for (const [at, text] of texts.entries()) if (text !== undefined) yield [keys[at] as string, text];
    }
  }

  /** Keyv 6 clears a namespace itself, by deleting what `list` yields. */
  async clear(store: Store): Promise<void> {
    await store.deletePrefix(prefixOf(defaultNamespace));
    for await (const [key] of this.#listLegacy(store, '')) await store.delete(legacyPrefix + key);
    await this.bareKeys.confirm(store);
    for await (const keys of this.bareKeys.pages(store)) {
      await Promise.all(keys.map((key) => this.delete(store, this.placeOf(key))));
    }
  }

  async #readLegacy(store: Store, places: readonly Place[]): Promise<(Entry | undefined)[]> {
    try {
      if (this.#mayReadLegacy) return await store.getMany(places.map(({ given }) => legacyPrefix + given));
    } catch (error) {
      this.#allowForbidden(error);
    }
    return [];
  }

  /** Safety: without a namespace, it omits the keys of all namespaces, which have the same prefix. */
  async *#listLegacy(store: Store, start: string): AsyncGenerator<[string, string]> {
    if (!this.#mayReadLegacy) return;
    try {
      for await (const [rest, text] of entriesUnder(store, legacyPrefix + start)) {
        if (start !== '' || !looksNamespaced(rest)) yield [start + rest, text];
      }
    } catch (error) {
      this.#allowForbidden(error);
    }
  }

  #allowForbidden(error: unknown): void {
    if (!(error instanceof FlotillaError) || error.code !== 'forbidden') throw error;
    this.#mayReadLegacy = false;
  }
}

function looksNamespaced(key: string): boolean {
  return key.indexOf(separator) > 0;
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
function prefixOf(namespace = ''): string {
  return `keyv/${namespace.replaceAll(/[%/{}]/g, encodeURIComponent)}/`;
}

async function* entriesUnder(store: Store, prefix: string): AsyncGenerator<[string, string]> {
  for await (const { key, text } of store.scan({ prefix })) {
    // Other clients can write keys that are not UTF-8. Keyv cannot name those.
    if (typeof key === 'string') yield [key.slice(prefix.length), text()];
  }
}
