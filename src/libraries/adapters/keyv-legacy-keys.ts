/**
 * The keys that version 0.2 stored for Keyv 6: `keyv//KEY`, with the key as Keyv passed it. Such a key takes precedence,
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
import { FlotillaError } from '../../client/flotilla-error.ts';
import { latest } from '../common/latest.ts';
import type { KeyvRecords } from './keyv-records.ts';
import { isOutage } from './outage.ts';

export const legacyPrefix = 'keyv//';
/** Twice what the three requests of a `set` can take with the default timeout. */
const scanIntervalMs = 30_000;

export class LegacyKeys {
  /** No legacy key that starts with this is read. Empty also if a read was forbidden: the grant for them is optional. */
  #skippedStart: string | undefined;
  /** The first scan found no legacy key that starts with this. */
  #emptyStart: string | undefined;
  #nextScanAtMs = 0;

  /** Returns the texts of the keys, or none. `start` is the namespace of the call with its separator, or empty. */
  async read(records: KeyvRecords, keys: readonly string[], start: string): Promise<(string | undefined)[]> {
    if (keys.every((key) => this.#isSkipped(key))) return [];
    try {
      const texts = await records.getMany(keys.map((key) => legacyPrefix + key));
      // A scan needs every partition, so no call waits for it.
      if (performance.now() >= this.#nextScanAtMs) void this.#check(records, start);
      return texts;
    } catch (error) {
      this.#allowForbidden(error);
      return [];
    }
  }

  /** Yields the keys that begin with `start`, without it. */
  async *list(records: KeyvRecords, start: string): AsyncGenerator<[rest: string, text: string]> {
    if (this.#isSkipped(start)) return;
    try {
      yield* records.list(legacyPrefix + start, latest);
    } catch (error) {
      this.#allowForbidden(error);
    }
  }

  #isSkipped(key: string): boolean {
    return this.#skippedStart !== undefined && key.startsWith(this.#skippedStart);
  }

  /** Takes the next step of the check. It tries all legacy keys first, because an adapter may serve many namespaces. */
  async #check(records: KeyvRecords, start: string): Promise<void> {
    this.#nextScanAtMs = Infinity;
    try {
      if (this.#emptyStart === undefined) {
        this.#emptyStart = await firstEmpty(records, new Set(['', start]));
        if (this.#emptyStart !== undefined) this.#nextScanAtMs = performance.now() + scanIntervalMs;
      } else {
        this.#skippedStart ??= await firstEmpty(records, [this.#emptyStart]);
      }
    } catch {
      this.#nextScanAtMs = performance.now() + scanIntervalMs;
    }
  }

  #allowForbidden(error: unknown): void {
    if (!(error instanceof FlotillaError) || error.code !== 'forbidden') throw error;
    this.#skippedStart = '';
  }
}

/** Rejects only in an outage. A range whose scan is refused is not empty, because the token may read a part of it. */
async function firstEmpty(records: KeyvRecords, starts: Iterable<string>): Promise<string | undefined> {
  for (const start of starts) {
    try {
      if (!(await records.hasPrefix(legacyPrefix + start))) return start;
    } catch (error) {
      if (isOutage(error)) throw error;
    }
  }
  return undefined;
}
