/**
 * Keeps the changes that all watches of a node hold back within `watch.buffersBytesMax`. Watches that follow one feed
 * hold the same objects, which count once. Beyond the limit, watches are ended until the rest fit.
 */
import type { Change } from '../../../../core/kv/changes.ts';
import { bytesOfChange } from '../buffers.ts';
import type { WatchEnd } from '../watcher.ts';

export interface ChangeHolder {
  readonly heldBytes: number;
  /** Must release all its changes. */
  evict(end: WatchEnd): void;
}

/** What each holder adds to a shared change. */
const referenceBytes = 64;

export class HeldBudget {
  readonly #bytesMax: number;
  readonly #references = new Map<Change, number>();
  readonly holders = new Set<ChangeHolder>();
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get bytes(): number {
    return this.#bytes;
  }

  hold(changes: readonly Change[]): void {
    for (const change of changes) {
      const references = this.#references.get(change) ?? 0;
      this.#references.set(change, references + 1);
      this.#bytes += references === 0 ? bytesOfChange(change) : referenceBytes;
    }
  }

  release(changes: readonly Change[]): void {
    for (const change of changes) {
      const references = (this.#references.get(change) as number) - 1;
      if (references === 0) this.#references.delete(change);
      else this.#references.set(change, references);
      this.#bytes -= references === 0 ? bytesOfChange(change) : referenceBytes;
    }
  }

  /** A watch that needs most of the limit by itself would need it again after resuming, so its cursor expires. */
  enforce(): void {
    while (this.#bytes > this.#bytesMax) {
      const holding = [...this.holders].filter(({ heldBytes }) => heldBytes > 0);
      const largest = holding.reduce((one, other) => (other.heldBytes > one.heldBytes ? other : one));
      const detail = `the changes that wait for the rest of their transactions exceed ${this.#bytesMax} bytes on this node`;
      if (largest.heldBytes > this.#bytesMax / 2) largest.evict({ type: 'too_old', detail });
      else nextToEvict(holding.filter((holder) => holder !== largest)).evict({ type: 'too_many', detail });
    }
  }
}

/**
 * Chooses among the watches other than the largest. An evicted watch reads its backlog again from the start, so sparing
 * the largest lets watches that do not fit together finish in turns.
 *
 * The smallest watch has the least to read again. But one that holds less than the average frees little, and may be a
 * current watch that waits for one transaction.
 */
function nextToEvict(others: readonly ChangeHolder[]): ChangeHolder {
  const averageBytes = others.reduce((sum, { heldBytes }) => sum + heldBytes, 0) / others.length;
  return others
    .filter(({ heldBytes }) => heldBytes >= averageBytes)
    .reduce((one, other) => (other.heldBytes < one.heldBytes ? other : one));
}
