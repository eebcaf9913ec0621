/**
 * The keys that applied entries changed or touched, decoded from the log on demand. Concurrent range checks read the
 * same entries, so the keys are kept for a moment. A burst of transactions would otherwise decode the log once for each.
 */
import type { Clock } from '../../../base/clock.ts';
import { lockName } from '../../../core/kv/transaction-table.ts';
import type { ChangeLog } from '../change-log.ts';

/** The log is decoded in slices of this size. */
export const sliceBytes = 64 * 1024;
/** What a cached key costs to compare, besides its length, in the unit of log bytes. */
const nameOverheadBytes = 16;
const cacheMs = 1000;

/** By `lockName`. */
interface EntryNames {
  readonly names: readonly string[];
  /** The expired keys that the entry removed. */
  readonly expired: readonly string[];
}

export interface EntryKeys extends EntryNames {
  /** The work that it took to get them. */
  readonly bytes: number;
}

export class ChangedKeys {
  readonly #log: Pick<ChangeLog, 'readKeys'>;
  readonly #clock: Pick<Clock, 'after'>;
  /** An applied entry never changes, so nothing here goes out of date. */
  readonly #byIndex = new Map<number, EntryNames>();

  constructor(log: Pick<ChangeLog, 'readKeys'>, clock: Pick<Clock, 'after'>) {
    this.#log = log;
    this.#clock = clock;
  }

  /** `index` is applied. Undefined if the log no longer shows what its entry did. Throws a StorageCorruption. */
  at(generation: number, index: number): EntryKeys | undefined {
    const cached = this.#byIndex.get(index);
    if (cached !== undefined) {
      const { names, expired } = cached;
      return { names, expired, bytes: 1 + costOf(names) + costOf(expired) };
    }
    const slice = this.#log.readKeys({ generation, index: index - 1 }, sliceBytes);
    if (slice === undefined) return undefined;
    if (this.#byIndex.size === 0) this.#clock.after(cacheMs, () => this.#byIndex.clear());
    for (const [at, keys] of slice.entries.entries()) {
      const expired = slice.expired[at]?.map(lockName) ?? [];
      if (keys !== undefined) this.#byIndex.set(index + at, { names: keys.map(lockName), expired });
    }
    const found = this.#byIndex.get(index);
    return found && { ...found, bytes: slice.bytes };
  }
}

function costOf(names: readonly string[]): number {
  return names.reduce((sum, name) => sum + name.length + nameOverheadBytes, 0);
}
