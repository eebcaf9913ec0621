/**
 * Stores the texts of the Keyv adapter under keys of any length and content, as Keyv expects.
 *
 * A key that the cluster refuses is stored under a *digest key*: as much of its start as fits, the byte 0xff and its
 * SHA-256 in hex. The start keeps it under its prefix, and no text contains that byte, so no ordinary key can equal it.
 * Its value is the key as a JSON string, a line feed and the text.
 *
 * A cluster's limit can be raised. A long key is therefore kept in its ordinary place wherever that is allowed, and the
 * ordinary place takes precedence.
 *
 * Keyv 6 joins names with `::`, so the keys of one namespace can lie under the prefix of another, as those of `a::b` do
 * under that of `a`. A key with `::` or a marker therefore names its *owner* in its content type, as `owner=` and the first
 * 16 hex digits of the SHA-256 of its namespace as a JSON string. Other namespaces do not read, list or clear it. A key
 * without an owner, as version 0.9 writes them, belongs to every namespace that can name it.
 */
import { createHash } from 'node:crypto';
import type { Entry, ScanEntry, Store, TxnOperation } from '../../client/connect.ts';
import { hasCode } from '../../client/flotilla-error.ts';
import { getManyAtInstant } from '../common/at-instant.ts';
import { latest } from '../common/latest.ts';
import { hooksOf } from './connection.ts';

/** The default of `limits.keyBytesMax`. It is part of the stored format, so it must not follow that setting. */
const ordinaryBytesMax = 1024;
/** The highest value of `limits.keyBytesMax`. */
const allowedBytesMax = 64 * 1024;
const digestMark = 0xff;
const digestBytes = 65;
/** The limit for `clear`. */
const deletesInFlightMax = 256;

export interface Expiry {
  readonly ttl?: string;
}

/** An entry with the key and text that it stands for, which differ from the stored ones for a digest key. */
interface NamedEntry {
  readonly key: ScanEntry['key'];
  readonly metadata: ScanEntry['metadata'];
  readonly name: string;
  readonly text: string;
}

export class KeyvRecords {
  readonly #store: Store;
  /** What remains of `ordinaryBytesMax` after the prefix of the store's namespace. */
  readonly #keyBytesMax: number;
  readonly #ownedType: string;

  /** `owner` is the namespace of Keyv. */
  constructor(store: Store, owner: string) {
    this.#store = store;
    this.#keyBytesMax = ordinaryBytesMax - (hooksOf(store)?.namespace.length ?? 0);
    this.#ownedType = `text/plain; charset=utf-8; owner=${digestOf(owner).slice(0, 16)}`;
  }

  /** Shows one instant, except that the ordinary place of a long key is read afterwards. */
  async getMany(keys: readonly string[]): Promise<(string | undefined)[]> {
    const isOrdinary = keys.map((key) => this.#isOrdinary(key));
    const stored = keys.map((key, index) => (isOrdinary[index] === true ? key : this.#digestKey(key)));
    const texts = (await getManyAtInstant(this.#store, stored)).map((entry) => this.#ownText(entry));
    if (!isOrdinary.includes(false)) return texts;
    const textOf = async (key: string, index: number): Promise<string | undefined> => {
      const text = texts[index];
      if (isOrdinary[index] === true) return text;
      const { entry } = await this.#tryOrdinary(key);
      return this.#ownText(entry) ?? (text === undefined ? undefined : keyAndText(text)[1]);
    };
    return Promise.all(keys.map(textOf));
  }

  /** `marker` is an empty key that is written in the same transaction. */
  async set(key: string, text: string, expiry: Expiry, marker?: string): Promise<void> {
    const options = marker !== undefined || key.includes('::') ? { ...expiry, contentType: this.#ownedType } : expiry;
    if (marker === undefined && this.#isOrdinary(key)) {
      await this.#store.set(key, text, options);
      return;
    }
    const marking = marker === undefined ? [] : await this.#writesToSet(marker, '', options);
    await this.#store.txn({ then: [...marking, ...(await this.#writesToSet(key, text, options))] });
  }

  /** Returns whether the key existed. */
  async delete(key: string): Promise<boolean> {
    return this.#isOrdinary(key) ? (await this.#store.delete(key)).deleted : (await this.take(key)) !== undefined;
  }

  /** Like `delete`, but returns the text that the key had. `marker` is deleted in the same transaction. */
  async take(key: string, marker?: string): Promise<string | undefined> {
    const unmarking = marker === undefined ? [] : await this.#writesToDelete(marker);
    if (!this.#isOrdinary(key)) {
      const [text] = await this.getMany([key]);
      if (text !== undefined) await this.#store.txn({ then: [...unmarking, ...(await this.#writesToDelete(key))] });
      return text;
    }
    const { results } = await this.#store.txn({ then: [{ op: 'get', key }, { op: 'delete', key }, ...unmarking] });
    return results[0].entry?.text();
  }

  /** For a prefix that is cut, it may also report the keys of other prefixes. */
  async hasPrefix(prefix: string): Promise<boolean> {
    const keys = this.#store.scan({ prefix: this.#startOf(prefix), limit: 1, keysOnly: true, ...latest });
    for await (const _ of keys) return true;
    return false;
  }

  /** A prefix delete would take the keys of other owners too. */
  async clear(prefix: string): Promise<void> {
    const start = this.#startOf(prefix);
    const keys: ScanEntry['key'][] = [];
    const deleteListed = (): Promise<unknown> => Promise.all(keys.splice(0).map((key) => this.#store.delete(key)));
    const range = { prefix: start, metadata: true, ...latest };
    const items = start === prefix ? this.#store.scan({ ...range, keysOnly: true }) : this.#scan(prefix, latest);
    for await (const { key, metadata } of items) {
      if (this.#isOwn(metadata?.contentType) && keys.push(key) === deletesInFlightMax) await deleteListed();
    }
    await deleteListed();
  }

  /** Yields the keys without the prefix. */
  async *list(prefix: string, options?: typeof latest): AsyncGenerator<[key: string, text: string]> {
    for await (const { name, text, metadata } of this.#scan(prefix, options)) {
      if (this.#isOwn(metadata?.contentType)) yield [name.slice(prefix.length), text];
    }
  }

  async *#scan(prefix: string, options?: typeof latest): AsyncGenerator<NamedEntry> {
    const entries = this.#store.scan({ prefix: this.#startOf(prefix), metadata: true, ...options });
    for await (const entry of entries) {
      const { key, metadata } = entry;
      // Other keys that are not UTF-8 come from other clients, and Keyv cannot name them.
      if (typeof key !== 'string' && key.at(-digestBytes) !== digestMark) continue;
      const [name, text] = typeof key === 'string' ? [key, entry.text()] : keyAndText(entry.text());
      if (name.startsWith(prefix)) yield { key, metadata, name, text };
    }
  }

  async #writesToSet(key: string, text: string, options: Expiry): Promise<TxnOperation[]> {
    const put = { op: 'put', key, value: text, ...options } as const;
    if (this.#isOrdinary(key)) return [put];
    // An older value must not reappear when this one expires.
    if ((await this.#tryOrdinary(key)).isAllowed) return [{ op: 'delete', key: this.#digestKey(key) }, put];
    return [{ ...put, key: this.#digestKey(key), value: `${JSON.stringify(key)}\n${text}` }];
  }

  async #writesToDelete(key: string): Promise<TxnOperation[]> {
    return (await this.#writesToSet(key, '', {})).map((write) => ({ op: 'delete', key: write.key }));
  }

  #ownText(entry: Entry | undefined): string | undefined {
    return this.#isOwn(entry?.contentType) ? entry?.text() : undefined;
  }

  #isOwn(contentType = ''): boolean {
    return contentType === this.#ownedType || !contentType.includes('; owner=');
  }

  #isOrdinary(key: string): boolean {
    return Buffer.byteLength(key) <= this.#keyBytesMax && key.isWellFormed();
  }

  /** A transaction carries the key in its body. In a URL, a node or a proxy could refuse it for other reasons. */
  async #tryOrdinary(key: string): Promise<{ readonly isAllowed: boolean; readonly entry?: Entry | undefined }> {
    if (Buffer.byteLength(key) > allowedBytesMax || !key.isWellFormed()) return { isAllowed: false };
    try {
      const { results } = await this.#store.txn({ then: [{ op: 'get', key }] });
      return { isAllowed: true, entry: results[0].entry };
    } catch (error) {
      if (hasCode(error, 'invalid_key')) return { isAllowed: false };
      throw error;
    }
  }

  #digestKey(key: string): Buffer {
    return Buffer.concat([this.#cut(key), Buffer.of(digestMark), Buffer.from(digestOf(key))]);
  }

  /** Covers all keys of the prefix. A digest key holds only a part of a long prefix, and no unpaired surrogate. */
  #startOf(prefix: string): string | Buffer {
    const start = this.#cut(prefix);
    return start.toString() === prefix ? prefix : start;
  }

  #cut(key: string): Buffer {
    return Buffer.from(key).subarray(0, this.#keyBytesMax - digestBytes);
  }
}

/** JSON tells unpaired surrogates apart, which UTF-8 does not. */
function digestOf(text: string): string {
  return createHash('sha256').update(JSON.stringify(text)).digest('hex');
}

function keyAndText(value: string): [key: string, text: string] {
  const end = value.indexOf('\n');
  return [JSON.parse(value.slice(0, end)) as string, value.slice(end + 1)];
}
