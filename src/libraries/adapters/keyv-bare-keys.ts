/**
 * Finds the keys with `::` that belong to a Keyv 6 without a namespace. Keyv passes the key `fe80::1` just as it passes
 * the key `1` of the namespace `fe80`, and does not tell its store which it is. Both are therefore stored in the same
 * place, and a key that is known to have no namespace also gets a marker, `keyv/%/KEY`, with the same TTL.
 *
 * Safety: a marker is written only after Keyv has made a call that no namespace can cause, and only if the store serves
 * one Keyv. Otherwise `clear` could delete the keys of a namespace.
 */
import type { SetOptions } from '../../client/connect.ts';
import { FlotillaError } from '../../client/flotilla-error.ts';
import { latest } from '../common/latest.ts';
import type { KeyvRecords } from './keyv-records.ts';

/** No namespace has this prefix, because `%` is escaped in their names. */
const markerPrefix = 'keyv/%/';
/** A Keyv with a namespace never gives that sign, so only this many of its keys are remembered. */
const undecidedKeysMax = 10_000;
const pageKeysMax = 1000;

export class BareKeys {
  /** The keys that were written while it was unknown whether Keyv has a namespace. */
  readonly #undecided = new Map<string, SetOptions>();
  #state: 'undecided' | 'bare' | 'off' = 'undecided';

  /** Another Keyv uses the store too, so a call no longer says anything about other calls. */
  share(): void {
    this.#state = 'off';
    this.#undecided.clear();
  }

  /** Keyv has made a call that shows that it has no namespace. Marks the keys that it wrote earlier. */
  async confirm(records: KeyvRecords): Promise<void> {
    if (this.#state === 'undecided') this.#state = 'bare';
    if (this.#undecided.size > 0) await Promise.all([...this.#undecided].map((entry) => this.#mark(records, ...entry)));
  }

  /** Call it before writing the key, so that a crash leaves a marker without a key instead of the opposite. */
  async add(records: KeyvRecords, key: string, options: SetOptions): Promise<void> {
    if (this.#state === 'bare') return this.#mark(records, key, options);
    const hasRoom = this.#undecided.size < undecidedKeysMax || this.#undecided.has(key);
    if (this.#state === 'undecided' && hasRoom) this.#undecided.set(key, options);
  }

  /** Call it after deleting the key. */
  async remove(records: KeyvRecords, key: string): Promise<void> {
    this.#undecided.delete(key);
    if (this.#state === 'bare') await records.delete(markerPrefix + key).catch(allowForbidden);
  }

  /** Yields the marked keys in pages. Some may no longer exist. */
  async *pages(records: KeyvRecords): AsyncGenerator<string[]> {
    const keys: string[] = [];
    try {
      for await (const [key] of records.list(markerPrefix, latest)) {
        if (keys.push(key) === pageKeysMax) yield keys.splice(0);
      }
    } catch (error) {
      allowForbidden(error);
    }
    if (keys.length > 0) yield keys;
  }

  async #mark(records: KeyvRecords, key: string, options: SetOptions): Promise<void> {
    await records.set(markerPrefix + key, '', options).catch(allowForbidden);
    this.#undecided.delete(key);
  }
}

/** A role that has grants only for some namespaces keeps working, without markers. */
function allowForbidden(error: unknown): undefined {
  if (error instanceof FlotillaError && error.code === 'forbidden') return undefined;
  throw error;
}
