/** The changes that a watch of whole transactions holds back, by transaction and by partition. */
import type { Change } from '../../../../core/kv/changes.ts';
import type { PartitionId } from '../../../../core/ports/ids.ts';
import type { WatchPosition } from '../cursor.ts';

/** The watched changes of a transaction's entry, or one change of any other entry. */
export interface HeldPart {
  readonly partition: PartitionId;
  readonly index: number;
  readonly changes: readonly Change[];
  /** The position from which a watch would get these changes first. */
  readonly before: WatchPosition;
  /** As in `EntryTransaction`. For any other entry, its own index. */
  readonly begunBy: number;
  /** Whether it is applied only after its transaction has committed, and so may have been acknowledged. */
  readonly isFinish: boolean;
  /** The parts between `begunBy` and this one that change one of its keys. Emptied when it is sent, to free them. */
  overwrites: readonly HeldPart[];
  /** Counts the parts of the watch. The changes of a key arrive in order, also across a split. */
  readonly arrival: number;
  readonly transaction: HeldTransaction;
  isSent: boolean;
}

export interface HeldTransaction {
  /** Undefined within one partition. */
  readonly id: string | undefined;
  readonly parts: HeldPart[];
  /** The number of its shares. Infinity until the share of its home has arrived, which may be never. */
  shares: number;
  /** The first round that began after it arrived. */
  readonly round: number;
}

/** How far a search has got in each list, so that it visits each part once. */
export type Visited = Map<PartList, number>;

/** A queue whose parts can be sent out of order. Sent ones are dropped once they reach the front. */
export class PartList {
  #parts: HeldPart[] = [];
  #start = 0;

  get isEmpty(): boolean {
    return this.#start === this.#parts.length;
  }

  /** The list must not be empty. */
  get first(): HeldPart {
    return this.#parts[this.#start] as HeldPart;
  }

  push(part: HeldPart): void {
    this.#parts.push(part);
  }

  insertByBegin(part: HeldPart): void {
    this.#parts.splice(
      this.#endOf(({ begunBy }) => begunBy < part.begunBy),
      0,
      part,
    );
  }

  dropSent(): void {
    while (!this.isEmpty && this.first.isSent) this.#start += 1;
    if (this.#start * 2 < this.#parts.length) return;
    this.#parts = this.#parts.slice(this.#start);
    this.#start = 0;
  }

  /** The unsent parts before the first that fails `holds`, apart from those that `visited` has passed. */
  *leading(holds: (part: HeldPart) => boolean, visited: Visited): Generator<HeldPart, void, undefined> {
    for (let at = visited.get(this) ?? this.#start; at < this.#parts.length; at += 1) {
      const part = this.#parts[at] as HeldPart;
      if (!holds(part)) return;
      visited.set(this, at + 1);
      if (!part.isSent) yield part;
    }
  }

  /** The unsent parts of the entries after `index`. The list must be in log order. */
  after(index: number): HeldPart[] {
    return this.#parts.slice(this.#endOf((part) => part.index <= index)).filter(({ isSent }) => !isSent);
  }

  /** The place after the last part that `holds`, which is usually near the end. */
  #endOf(holds: (part: HeldPart) => boolean): number {
    return this.#parts.findLastIndex((part, at) => at < this.#start || holds(part)) + 1;
  }
}
