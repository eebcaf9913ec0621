/**
 * The changes that a mirror has received while it catches up, and has not applied yet.
 *
 * A short backlog keeps every change, so that listeners miss none. A long one is compacted to the last change of each
 * key. It therefore takes at most `compactedBytesMin`, or twice the largest difference between the mirror and the state
 * that the stream has reached, however many writes the mirror has missed.
 */
import type { EntryUpdate, MirrorEntries } from './mirror-entries.ts';

export const compactedBytesMin = 8 * 1024 * 1024;
/** The approximate size of the objects that hold a change. */
const updateOverheadBytes = 512;

export class MirrorBacklog {
  readonly #entries: Pick<MirrorEntries, 'has'>;
  #updates: EntryUpdate[] = [];
  #bytes = 0;
  /** Twice the size after the last compaction, which keeps the cost per change constant. */
  #compactAtBytes = compactedBytesMin;

  /** `entries` are the mirror's, and must not change until the backlog is applied to them. */
  constructor(entries: Pick<MirrorEntries, 'has'>) {
    this.#entries = entries;
  }

  /** In the order in which they must be applied. */
  get updates(): readonly EntryUpdate[] {
    return this.#updates;
  }

  add(updates: readonly EntryUpdate[]): void {
    for (const update of updates) this.#updates.push(update);
    this.#bytes += bytesOfUpdates(updates);
    if (this.#bytes > this.#compactAtBytes) this.#compact();
  }

  #compact(): void {
    const latest = new Map<string, EntryUpdate>();
    for (const update of this.#updates) {
      latest.delete(update.name);
      // A key that was created and removed within the backlog leaves nothing to apply.
      if (update.type === 'put' || this.#entries.has(update.name)) latest.set(update.name, update);
    }
    this.#updates = [...latest.values()];
    this.#bytes = bytesOfUpdates(this.#updates);
    this.#compactAtBytes = Math.max(compactedBytesMin, 2 * this.#bytes);
  }
}

function bytesOfUpdates(updates: readonly EntryUpdate[]): number {
  return updates.reduce(
    (sum, { name, entry }) => sum + updateOverheadBytes + name.length + (entry?.value.length ?? 0),
    0,
  );
}
