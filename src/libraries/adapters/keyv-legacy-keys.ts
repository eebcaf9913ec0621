/**
 * The keys that version 0.2 stored for Keyv 6: `keyv//NAMESPACE::KEY` or `keyv//KEY`. Such a key takes precedence,
 * and is overwritten in its place until it is deleted or expires. That costs each call a read, so the adapter checks once
 * whether there are any, and otherwise stops reading them. The check writes nothing, so a read-only token can make it, and
 * a crash leaves nothing behind.
 *
 * The keys are not moved. A Keyv 5 without a namespace stores its own keys there, and they look the same. And another
 * process deletes a key only from the place where it has just read it, so a move in between would undo the delete.
 *
 * Safety: an adapter writes a legacy key only after reading it, so a range without any stays empty. The exception
 * is a `set` in flight, which restores a key that was deleted or expired after its read. The check therefore scans twice,
 * far enough apart for such a `set` to end. To be missed, the last key would have to vanish during a `set` both times.
 */
import { performance } from 'node:perf_hooks';
import { hasCode } from '../../client/flotilla-error.ts';
import { latest } from '../common/latest.ts';
import type { KeyvRecords } from './keyv-records.ts';
import { isOutage } from './outage.ts';

export const legacyPrefix = 'keyv//';
/** Twice what the three requests of a `set` can take with the default timeout. */
const scanIntervalMs = 30_000;

/** The legacy keys of one namespace. */
export class LegacyKeys {
  readonly #records: KeyvRecords;
  readonly #prefix: string;
  /** Also set if a read was forbidden, because the grant for them is optional. */
  #areSkipped = false;
  #wasEmpty = false;
  #nextScanAtMs = 0;

  /** `start` is the namespace with its separator, or empty. */
  constructor(records: KeyvRecords, start: string) {
    this.#records = records;
    this.#prefix = legacyPrefix + start;
  }

  /** Returns the texts of the keys, or none. */
  async read(keys: readonly string[]): Promise<(string | undefined)[]> {
    if (this.#areSkipped) return [];
    try {
      const texts = await this.#records.getMany(keys.map((key) => this.#prefix + key));
      // A scan needs every partition, so no call waits for it.
      if (performance.now() >= this.#nextScanAtMs) void this.#check();
      return texts;
    } catch (error) {
      this.#allowForbidden(error);
      return [];
    }
  }

  async *list(): AsyncGenerator<[key: string, text: string]> {
    if (this.#areSkipped) return;
    try {
      yield* this.#records.list(this.#prefix, latest);
    } catch (error) {
      this.#allowForbidden(error);
    }
  }

  /** Takes the next step of the check. A range whose scan is refused is not empty, because the token may read a part. */
  async #check(): Promise<void> {
    this.#nextScanAtMs = Infinity;
    try {
      if (await this.#records.hasPrefix(this.#prefix)) return;
      this.#areSkipped ||= this.#wasEmpty;
      this.#wasEmpty = true;
    } catch (error) {
      if (!isOutage(error)) return;
    }
    this.#nextScanAtMs = performance.now() + scanIntervalMs;
  }

  #allowForbidden(error: unknown): void {
    if (!hasCode(error, 'forbidden')) throw error;
    this.#areSkipped = true;
  }
}
