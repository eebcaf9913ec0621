/**
 * Keeps the changes that all watches of a node hold back within `watch.buffersBytesMax`. Watches that follow one feed
 * hold the same objects, which count once. Beyond the limit, the watch that holds most is ended.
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
      const largest = this.holders.values().reduce((one, other) => (other.heldBytes > one.heldBytes ? other : one));
      const detail = `the changes that wait for the rest of their transactions exceed ${this.#bytesMax} bytes on this node`;
      largest.evict({ type: largest.heldBytes > this.#bytesMax / 2 ? 'too_old' : 'too_many', detail });
    }
  }
}
