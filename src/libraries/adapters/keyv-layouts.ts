/** Where the Keyv adapter stores a key. Both versions of Keyv use `keyv/NAMESPACE/NAMESPACE:KEY`. */
import type { SetOptions } from '../../client/connect.ts';
import { BareKeys } from './keyv-bare-keys.ts';
import { LegacyKeys, legacyPrefix } from './keyv-legacy-keys.ts';
import type { KeyvRecords } from './keyv-records.ts';

export interface KeyvKey {
  /** The key as Keyv passed it. */
  readonly given: string;
  readonly stored: string;
}

export interface Layout {
  /** `namespace` is the one that Keyv 5 has assigned. */
  placeOf(key: string, namespace: string | undefined): KeyvKey;
  read(records: KeyvRecords, places: readonly KeyvKey[]): Promise<(string | undefined)[]>;
  write(records: KeyvRecords, place: KeyvKey, text: string, options: SetOptions): Promise<void>;
  /** Returns whether the key existed. */
  delete(records: KeyvRecords, place: KeyvKey): Promise<boolean>;
  list(records: KeyvRecords, namespace: string | undefined): AsyncGenerator<[key: string, text: string]>;
  clear(records: KeyvRecords, namespace: string | undefined): Promise<void>;
}

/** Keyv 5 assigns its namespace to the store, and passes keys of the form `namespace:key`. */
export const keyv5Layout: Layout = {
  placeOf: (key, namespace) => ({ given: key, stored: prefixOf(namespace) + key }),
  read: (records, places) => records.getMany(places.map(({ stored }) => stored)),
  write: (records, { stored }, text, options) => records.set(stored, text, options),
  delete: (records, { stored }) => records.delete(stored),
  list: (records, namespace) => records.list(prefixOf(namespace)),
  clear: (records, namespace) => records.deletePrefix(prefixOf(namespace)),
};

const separator = '::';
/** Keyv 5's default. Keyv 6 has none. */
const defaultNamespace = 'keyv';

/** Keyv 6 passes keys of the form `namespace::key`, or only `key`. */
export class Keyv6Layout implements Layout {
  readonly bareKeys = new BareKeys();
  readonly #legacyKeys = new LegacyKeys();

  placeOf(key: string): KeyvKey {
    const end = key.indexOf(separator);
    const [namespace, rest] =
      end > 0 ? [key.slice(0, end), key.slice(end + separator.length)] : [defaultNamespace, key];
    return { given: key, stored: `${prefixOf(namespace)}${namespace}:${rest}` };
  }

  async read(records: KeyvRecords, places: readonly KeyvKey[]): Promise<(string | undefined)[]> {
    const [legacy, current] = await Promise.all([
      this.#readLegacy(records, places),
      records.getMany(places.map(({ stored }) => stored)),
    ]);
    const texts = current.map((text, index) => legacy[index] ?? text);
    return texts.map((text) => (text === undefined || hasExpired(text) ? undefined : text));
  }

  async write(records: KeyvRecords, place: KeyvKey, text: string, options: SetOptions): Promise<void> {
    const [[legacy]] = await Promise.all([
      this.#readLegacy(records, [place]),
      looksNamespaced(place.given) ? this.bareKeys.add(records, place.given, options) : this.bareKeys.confirm(records),
    ]);
    // An older value must not reappear when the legacy key expires.
    if (legacy !== undefined) await records.delete(place.stored);
    await records.set(legacy === undefined ? place.stored : legacyPrefix + place.given, text, options);
  }

  async delete(records: KeyvRecords, place: KeyvKey): Promise<boolean> {
    // The legacy key goes last, so that a crash does not uncover an older value.
    const [[legacy], current] = await Promise.all([this.#readLegacy(records, [place]), records.take(place.stored)]);
    if (legacy !== undefined) await records.delete(legacyPrefix + place.given);
    if (looksNamespaced(place.given)) await this.bareKeys.remove(records, place.given);
    const text = legacy ?? current;
    return text !== undefined && !hasExpired(text);
  }

  async *list(records: KeyvRecords, namespace: string | undefined): AsyncGenerator<[string, string]> {
    const start = namespace === undefined || namespace === '' ? '' : namespace + separator;
    const listed = new Set<string>();
    for await (const entry of this.#listLegacy(records, start)) {
      listed.add(entry[0]);
      yield entry;
    }
    for await (const [rest, text] of records.list(this.placeOf(start).stored)) {
      if (!listed.has(start + rest)) yield [start + rest, text];
    }
    if (start !== '') return;
    await this.bareKeys.confirm(records);
    for await (const keys of this.bareKeys.pages(records)) {
      const texts = await this.read(
        records,
        keys.map((key) => this.placeOf(key)),
      );
      for (const [at, text] of texts.entries()) if (text !== undefined) yield [keys[at] as string, text];
    }
  }

  /** Keyv 6 clears a namespace itself, by deleting what `list` yields. */
  async clear(records: KeyvRecords): Promise<void> {
    await records.deletePrefix(prefixOf(defaultNamespace));
    for await (const [key] of this.#listLegacy(records, '')) await records.delete(legacyPrefix + key);
    await this.bareKeys.confirm(records);
    for await (const keys of this.bareKeys.pages(records)) {
      await Promise.all(keys.map((key) => this.delete(records, this.placeOf(key))));
    }
  }

  #readLegacy(records: KeyvRecords, places: readonly KeyvKey[]): Promise<(string | undefined)[]> {
    const keys = places.map(({ given }) => given);
    const [first = ''] = keys;
    const start = looksNamespaced(first) ? first.slice(0, first.indexOf(separator)) + separator : '';
    return this.#legacyKeys.read(records, keys, start);
  }

  /** Safety: without a namespace, it omits the keys of all namespaces, which have the same prefix. */
  async *#listLegacy(records: KeyvRecords, start: string): AsyncGenerator<[string, string]> {
    for await (const [rest, text] of this.#legacyKeys.list(records, start)) {
      if (start !== '' || !looksNamespaced(rest)) yield [start + rest, text];
    }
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
