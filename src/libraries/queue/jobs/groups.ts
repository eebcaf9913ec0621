/** Packs changes into as few transactions as the store's limits allow. */
import { operationsMax } from '../../../api/limits.ts';

export interface Cost {
  /** The keys that a change reads or writes, at most. */
  readonly keys: number;
  /** The UTF-16 units of its texts, each of which may take six bytes in a request. */
  readonly characters: number;
}

const charactersMax = 256 * 1024;

/** The number of leading items that fit into one transaction. It is at least one, if there is an item. */
export function groupLength<Item>(items: readonly Item[], costOf: (item: Item) => Cost): number {
  let keys = 0;
  let characters = 0;
  for (const [at, item] of items.entries()) {
    const cost = costOf(item);
    keys += cost.keys;
    characters += cost.characters;
    if (keys > operationsMax || characters > charactersMax) return Math.max(1, at);
  }
  return items.length;
}
