/**
 * Checks the initial listing of one watch, across its resumes. After a key's first event, each of its changes arrives
 * once. At `synced`, the events add up to each partition's state at the cursor, which is not from before the watch.
 */
import type { Change } from '../../../../src/core/kv/changes.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import type { WatchCursor } from '../../../../src/server/service/watch/cursor.ts';
import { Violation } from '../violation.ts';
import { textOf, type KeyVersion, type WatchChecker } from './watch-checker.ts';

export class ListingChecker {
  readonly #checker: WatchChecker;
  readonly #isExempt: (key: string) => boolean;
  /** By partition, the last change that was committed before the watch began. */
  readonly #startIndexes: ReadonlyMap<PartitionId, number>;
  /** The latest version that was delivered of each key. */
  readonly #delivered = new Map<string, KeyVersion>();

  /** Create it before the watch is requested. Exempt are keys that are not watched, or that may be corrupt. */
  constructor(checker: WatchChecker, partitions: readonly PartitionId[], isExempt: (key: string) => boolean) {
    this.#checker = checker;
    this.#isExempt = isExempt;
    this.#startIndexes = new Map(partitions.map((partition) => [partition, checker.last(partition)]));
  }

  event(partition: PartitionId, change: Change): void {
    const key = textOf(change.key);
    if (this.#isExempt(key)) return;
    const versions = this.#checker.histories.get(key) ?? [];
    // The listing may have omitted a key that had expired.
    const omitted =
      change.type === 'expire' ? versions.findLast(({ revision }) => revision < change.revision) : undefined;
    const previous = this.#delivered.get(key) ?? (omitted?.hasExpired === true ? omitted : undefined);
    const expected =
      previous === undefined
        ? versions.find(({ revision, value }) => revision === change.revision && value !== undefined)
        : versions[versions.indexOf(previous) + 1];
    // A put over an expired key may be preceded by the expiry.
    if (change.type === 'expire' && previous?.value !== undefined && expected?.value !== undefined) return;
    const value = change.type === 'put' ? textOf(change.value) : undefined;
    if (expected?.revision !== change.revision || expected.value !== value) {
      const event = `${change.type} of ${JSON.stringify(key)} at revision ${change.revision}`;
      throw violation(`delivers a ${event} after ${describe(previous)}, instead of ${describe(expected)}`, partition);
    }
    this.#delivered.set(key, expected);
  }

  synced({ positions, overtaking }: Pick<WatchCursor, 'positions' | 'overtaking'>): void {
    for (const [partition, startIndex] of this.#startIndexes) {
      const index = positions.get(partition)?.index ?? 0;
      if (index < startIndex) throw violation(`ends at entry ${index}, but began after entry ${startIndex}`, partition);
    }
    for (const [key, versions] of this.#checker.histories) {
      const stored = versions.findLast(
        ({ partition, index }) =>
          index <= (positions.get(partition)?.index ?? 0) || overtaking?.get(partition)?.has(index) === true,
      );
      const delivered = this.#delivered.get(key);
      const isUnlisted = delivered === undefined && (stored?.value === undefined || stored.hasExpired === true);
      if (delivered === stored || isUnlisted || this.#isExempt(key)) continue;
      const { partition } = (stored ?? delivered) as KeyVersion;
      const difference = `${describe(delivered)} for ${JSON.stringify(key)}, instead of ${describe(stored)}`;
      throw violation(`ends at entry ${positions.get(partition)?.index ?? 0} with ${difference}`, partition);
    }
  }
}

function describe(version: KeyVersion | undefined): string {
  if (version === undefined) return 'nothing';
  return `the ${version.value === undefined ? 'removal' : 'put'} at revision ${version.revision}`;
}

function violation(what: string, partition: PartitionId): Violation {
  return new Violation('watches', `an initial listing ${what}`, partition);
}
