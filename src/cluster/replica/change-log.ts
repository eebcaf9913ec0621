/**
 * What a replica's entries changed, told again from its log: the ring of events is the log itself, so it is there after a restart, and reaches
 * back as far as the log does. Newest entries come from memory.
 *
 * Safety: only what is applied here is told, so nothing that could still be truncated. What a snapshot has taken the place of can't be told: whoever
 * wants it hears so, and is not told what comes behind it as if there were nothing between.
 */
import { appended, emptyList } from '../../base/lists.ts';
import { changesOf, type Change } from '../../core/kv/changes.ts';
import { EntryKind } from '../../core/raft/types.ts';
import type { Entry, LogIndex } from '../../core/raft/types.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { Storage } from '../../core/ports/storage.ts';

/** A place in the history of a partition. */
export interface ChangePoint {
  /** Of the partition: in another one, indexes mean something else. */
  readonly incarnation: number;
  /** All entries up to it. */
  readonly index: number;
}

/** All that one entry changed, in its order; none are left out. */
export interface EntryChanges {
  readonly index: number;
  readonly changes: readonly Change[];
}

export type ChangesOutcome =
  /** Entries that changed something, in their order; all others up to `through` changed nothing. */
  | { readonly type: 'changes'; readonly entries: readonly EntryChanges[]; readonly through: ChangePoint }
  /** The log begins behind it, or it is of another incarnation. */
  | { readonly type: 'too_old'; readonly detail: string };

export interface ChangeLogOptions {
  readonly partition: PartitionId;
  /** Whole entries with their newest in memory: at least one, about so many bytes. */
  readonly entries: (from: LogIndex, to: LogIndex, bytesMax: number) => readonly Entry[];
  readonly firstIndex: () => number;
  readonly now: () => ChangePoint;
  readonly storage: Pick<Storage, 'keptChanges'>;
}

export class ChangeLog {
  readonly #options: ChangeLogOptions;
  #waiting: (() => void)[] = emptyList();

  constructor(options: ChangeLogOptions) {
    this.#options = options;
  }

  /** What came behind `after`, about `bytesMax` of it. Throws a StorageDamage. */
  read(after: ChangePoint, bytesMax: number): ChangesOutcome {
    const { partition, firstIndex, now, entries, storage } = this.#options;
    const { incarnation, index: applied } = now();
    if (after.incarnation !== incarnation) {
      const detail = `partition ${partition} was force-recovered or restored and is now at incarnation ${incarnation}`;
      return { type: 'too_old', detail };
    }
    const from = (after.index + 1) as LogIndex;
    if (from < firstIndex()) {
      return { type: 'too_old', detail: `the log of partition ${partition} begins at ${firstIndex()}` };
    }
    // Here it is behind where others have been.
    if (from > applied) return { type: 'changes', entries: [], through: after };
    const found = entries(from, applied as LogIndex, bytesMax);
    const changed: EntryChanges[] = [];
    let [through, bytes] = [after.index, 0];
    for (const entry of found) {
      // The values of a transaction that spans partitions are in the change record, so a small entry can be large.
      const kept = entry.kind === EntryKind.command ? storage.keptChanges(partition, entry.index) : undefined;
      bytes += kept?.length ?? 0;
      if (bytes > bytesMax && through > after.index) break;
      const changes = entry.kind === EntryKind.command ? changesOf(entry, kept) : [];
      if (changes.length > 0) changed.push({ index: entry.index, changes });
      through = entry.index;
    }
    return { type: 'changes', entries: changed, through: { incarnation, index: through } };
  }

  /** Calls back once, when more is applied or will never be. Returns how to take that back. */
  onMore(callback: () => void): () => void {
    this.#waiting = appended(this.#waiting, callback);
    return () => {
      this.#waiting = this.#waiting.filter((one) => one !== callback);
    };
  }

  /** More is applied, or nothing will be any more. */
  wake(): void {
    const waiting = this.#waiting;
    if (waiting.length === 0) return;
    this.#waiting = emptyList();
    for (const callback of waiting) callback();
  }
}
