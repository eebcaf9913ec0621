/**
 * The keys that applied entries changed, decoded from the log on demand. Concurrent range checks read the same entries,
 * so the keys are kept for a moment. A burst of transactions would otherwise decode the log once for each of them.
 */
import type { Clock } from '../../../base/clock.ts';
import { lockName } from '../../../core/kv/transaction-table.ts';
import type { ChangeLog } from '../change-log.ts';

/** The log is decoded in slices of this size. */
export const sliceBytes = 64 * 1024;
/** What a cached key costs to compare, besides its length, in the unit of log bytes. */
const nameOverheadBytes = 16;
const cacheMs = 1000;
const none: readonly string[] = [];

export interface EntryKeys {
  /** By `lockName`. */
  readonly names: readonly string[];
  /** The work that it took to get them. */
  readonly bytes: number;
}

export class ChangedKeys {
  readonly #log: Pick<ChangeLog, 'readSlice'>;
  readonly #clock: Pick<Clock, 'after'>;
  /** Safety: an applied entry never changes, so nothing here goes out of date. */
  readonly #byIndex = new Map<number, readonly string[]>();

  constructor(log: Pick<ChangeLog, 'readSlice'>, clock: Pick<Clock, 'after'>) {
    this.#log = log;
    this.#clock = clock;
  }

  /** `index` is applied. Undefined if its entry is compacted or of another generation. Throws a StorageCorruption. */
  at(incarnation: number, index: number): EntryKeys | undefined {
    const cached = this.#byIndex.get(index);
    if (cached !== undefined) {
      return { names: cached, bytes: cached.reduce((sum, name) => sum + name.length + nameOverheadBytes, 1) };
    }
    const { outcome, bytes } = this.#log.readSlice({ incarnation, index: index - 1 }, sliceBytes);
    if (outcome.type !== 'changes') return undefined;
    if (this.#byIndex.size === 0) this.#clock.after(cacheMs, () => this.#byIndex.clear());
    for (let at = index; at <= outcome.through.index; at += 1) this.#byIndex.set(at, none);
    for (const entry of outcome.entries) {
      const names = entry.changes.map(({ key }) => lockName(key));
      this.#byIndex.set(entry.index, names);
    }
    const names = this.#byIndex.get(index);
    return names && { names, bytes };
  }
}
