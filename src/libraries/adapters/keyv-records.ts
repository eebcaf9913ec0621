/**
 * Stores the texts of the Keyv adapter under keys of any length and content, as Keyv expects.
 *
 * A key that the cluster refuses is stored under a *digest key*: as much of its start as fits, the byte 0xff and its
 * SHA-256 in hex. The start keeps it under its prefix, and no text contains that byte, so no ordinary key can equal it.
 * Its value is the key as a JSON string, a line feed and the text.
 *
 * A cluster's limit can be raised. A long key is therefore kept in its ordinary place wherever that is allowed, and the
 * ordinary place takes precedence.
 */
import { createHash } from 'node:crypto';
import type { Entry, SetOptions, Store } from '../../client/connect.ts';
import { FlotillaError, invalidArgument } from '../../client/flotilla-error.ts';
import { getManyAtInstant } from '../common/at-instant.ts';
import { latest } from '../common/latest.ts';
import { hooksOf } from './connection.ts';

/** The default of `limits.keyBytesMax`. It is part of the stored format, so it must not follow that setting. */
const ordinaryBytesMax = 1024;
/** The highest value of `limits.keyBytesMax`. */
const allowedBytesMax = 64 * 1024;
const digestMark = 0xff;
const digestBytes = 65;

export class KeyvRecords {
  readonly #store: Store;
  /** What remains of `ordinaryBytesMax` after the prefix of the store's namespace. */
  readonly #keyBytesMax: number;

  constructor(store: Store) {
    this.#store = store;
    this.#keyBytesMax = ordinaryBytesMax - (hooksOf(store)?.namespace.length ?? 0);
  }

  /** Shows one instant, except that the ordinary place of a long key is read afterwards. */
  async getMany(keys: readonly string[]): Promise<(string | undefined)[]> {
    const isOrdinary = keys.map((key) => this.#isOrdinary(key));
    const stored = keys.map((key, index) => (isOrdinary[index] === true ? key : this.#digestKey(key)));
    const entries = await getManyAtInstant(this.#store, stored);
    if (!isOrdinary.includes(false)) return entries.map((entry) => entry?.text());
    const textOf = async (key: string, index: number): Promise<string | undefined> => {
      const text = entries[index]?.text();
      if (isOrdinary[index] === true) return text;
      const { entry } = await this.#tryOrdinary(key);
      return entry?.text() ?? (text === undefined ? undefined : keyAndText(text)[1]);
    };
    return Promise.all(keys.map(textOf));
  }

  async set(key: string, text: string, options: SetOptions): Promise<void> {
    if (this.#isOrdinary(key)) {
      await this.#store.set(key, text, options);
    } else if ((await this.#tryOrdinary(key)).isAllowed) {
      // An older value must not reappear when this one expires.
      await this.#store.delete(this.#digestKey(key));
      await this.#store.set(key, text, options);
    } else {
      await this.#store.set(this.#digestKey(key), `${JSON.stringify(key)}\n${text}`, options);
    }
  }

  /** Returns whether the key existed. */
  async delete(key: string): Promise<boolean> {
    if (this.#isOrdinary(key)) return (await this.#store.delete(key)).deleted;
    const { deleted } = await this.#store.delete(this.#digestKey(key));
    const { entry } = await this.#tryOrdinary(key);
    return entry === undefined ? deleted : (await this.#store.delete(key)).deleted;
  }

  /** Like `delete`, but returns the text that the key had. */
  async take(key: string): Promise<string | undefined> {
    if (!this.#isOrdinary(key)) {
      const [text] = await this.getMany([key]);
      if (text !== undefined) await this.delete(key);
      return text;
    }
    const { results } = await this.#store.txn({
      then: [
        { op: 'get', key },
        { op: 'delete', key },
      ],
    });
    return results[0].entry?.text();
  }

  async hasPrefix(prefix: string): Promise<boolean> {
    this.#checkPrefix(prefix);
    for await (const _ of this.#store.scan({ prefix, limit: 1, keysOnly: true, ...latest })) return true;
    return false;
  }

  async deletePrefix(prefix: string): Promise<void> {
    this.#checkPrefix(prefix);
    await this.#store.deletePrefix(prefix);
  }

  /** Yields the keys without the prefix. */
  async *list(prefix: string, options?: typeof latest): AsyncGenerator<[key: string, text: string]> {
    this.#checkPrefix(prefix);
    for await (const { key, text } of this.#store.scan({ prefix, ...options })) {
      if (typeof key === 'string') {
        yield [key.slice(prefix.length), text()];
      } else if (key.at(-digestBytes) === digestMark) {
        // Other keys that are not UTF-8 come from other clients, and Keyv cannot name them.
        const [name, rest] = keyAndText(text());
        yield [name.slice(prefix.length), rest];
      }
    }
  }

  #isOrdinary(key: string): boolean {
    return Buffer.byteLength(key) <= this.#keyBytesMax && isWellFormed(key);
  }

  /** A transaction carries the key in its body. In a URL, a node or a proxy could refuse it for other reasons. */
  async #tryOrdinary(key: string): Promise<{ readonly isAllowed: boolean; readonly entry?: Entry | undefined }> {
    if (Buffer.byteLength(key) > allowedBytesMax || !isWellFormed(key)) return { isAllowed: false };
    try {
      const { results } = await this.#store.txn({ then: [{ op: 'get', key }] });
      return { isAllowed: true, entry: results[0].entry };
    } catch (error) {
      if (error instanceof FlotillaError && error.code === 'invalid_key') return { isAllowed: false };
      throw error;
    }
  }

  #digestKey(key: string): Buffer {
    const start = Buffer.from(key).subarray(0, this.#keyBytesMax - digestBytes);
    // JSON tells unpaired surrogates apart, which UTF-8 does not.
    const digest = createHash('sha256').update(JSON.stringify(key)).digest('hex');
    return Buffer.concat([start, Buffer.of(digestMark), Buffer.from(digest)]);
  }

  /** A longer prefix would miss the digest keys. */
  #checkPrefix(prefix: string): void {
    if (Buffer.byteLength(prefix) <= this.#keyBytesMax - digestBytes) return;
    throw invalidArgument('The namespace is too long to be listed or cleared. Use a shorter one.');
  }
}

function isWellFormed(key: string): boolean {
  return !/\p{Surrogate}/u.test(key);
}

function keyAndText(value: string): [key: string, text: string] {
  const end = value.indexOf('\n');
  return [JSON.parse(value.slice(0, end)) as string, value.slice(end + 1)];
}
