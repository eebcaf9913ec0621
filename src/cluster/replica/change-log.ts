/**
 * Derives the changes that a replica's entries made from its log. There is no separate event buffer, so the history
 * survives a restart and reaches back as far as the log does. The newest entries come from memory.
 *
 * Safety: only entries that are applied here are reported, so none can still be truncated. A reader whose position was
 * compacted or replaced by a snapshot gets `too_old`, never the later changes with a silent gap.
 */
import { appended, emptyList } from '../../base/lists.ts';
import { changesOf, type Change } from '../../core/kv/changes.ts';
import { EntryKind } from '../../core/raft/types.ts';
import type { Entry, LogIndex } from '../../core/raft/types.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { Storage } from '../../core/ports/storage.ts';

/** A position in the history of a partition. */
export interface ChangePoint {
  /** The partition's recovery generation. Indexes of different generations are not comparable. */
  readonly incarnation: number;
  /** Covers all entries up to and including this one. */
  readonly index: number;
}

/** Every change that one entry made, in order. */
export interface EntryChanges {
  readonly index: number;
  readonly changes: readonly Change[];
}

export type ChangesOutcome =
  /** The entries that changed something, in order. All others up to `through` changed nothing. */
  | { readonly type: 'changes'; readonly entries: readonly EntryChanges[]; readonly through: ChangePoint }
  /** The position precedes the log, or belongs to another generation. */
  | { readonly type: 'too_old'; readonly detail: string };

export interface ChangeLogOptions {
  readonly partition: PartitionId;
  /** Reads at least one entry, and about `bytesMax`, including those that are still only in memory. */
  readonly entries: (from: LogIndex, to: LogIndex, bytesMax: number) => readonly Entry[];
  readonly firstIndex: () => number;
  readonly now: () => ChangePoint;
  readonly storage: Pick<Storage, 'keptChanges'>;
}

export class ChangeLog {
  readonly #options: ChangeLogOptions;
  #listeners: (() => void)[] = emptyList();

  constructor(options: ChangeLogOptions) {
    this.#options = options;
  }

  /** Returns about `bytesMax` of the changes that follow `after`. Throws a StorageCorruption. */
  read(after: ChangePoint, bytesMax: number): ChangesOutcome {
    return this.#read(after, bytesMax, { bytes: 0 });
  }

  /** Like `read`, and reports how much of the log it decoded. */
  readSlice(after: ChangePoint, bytesMax: number): { readonly outcome: ChangesOutcome; readonly bytes: number } {
    const decoded = { bytes: 0 };
    const outcome = this.#read(after, bytesMax, decoded);
    return { outcome, bytes: decoded.bytes };
  }

  #read(after: ChangePoint, bytesMax: number, decoded: { bytes: number }): ChangesOutcome {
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
    // The reader is caught up, or got its position from a replica that is ahead of this one.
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
      decoded.bytes += entry.body.length + (kept?.length ?? 0);
    }
    return { type: 'changes', entries: changed, through: { incarnation, index: through } };
  }

  /** Calls back once, when more entries are applied or the replica stops. Returns a function that cancels this. */
  onMore(callback: () => void): () => void {
    this.#listeners = appended(this.#listeners, callback);
    return () => {
      this.#listeners = this.#listeners.filter((one) => one !== callback);
    };
  }

  /** Call it when entries were applied or the replica has stopped. */
  wake(): void {
    const waiting = this.#listeners;
    if (waiting.length === 0) return;
    this.#listeners = emptyList();
    for (const callback of waiting) callback();
  }
}
