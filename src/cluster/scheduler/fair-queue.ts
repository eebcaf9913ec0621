/**
 * Orders items so that every flow gets the same cost served, by deficit round robin (Shreedhar and Varghese, 1996).
 * Flows nest: an item's path names its flow at each level, and a flow's share is divided among those within it.
 *
 * No flow starves. Each round adds to its credit, and a new flow joins at the end of the round.
 */
import { assert } from '../../base/assert.ts';

export interface FairItem {
  /** No path is a prefix of another. */
  readonly path: readonly string[];
  readonly cost: number;
}

/** Holds either flows or items, and is removed once it is empty. */
export class FairQueue<Item extends FairItem> {
  /** In the order of the round. */
  readonly #flows = new Map<string, FairQueue<Item>>();
  /** In order of arrival. */
  readonly #items = new Set<Item>();
  readonly #quantum: number;
  #credit: number;

  /** `quantum` is the credit that a flow gains per round. */
  constructor(quantum: number) {
    this.#quantum = quantum;
    this.#credit = quantum;
  }

  add(item: Item, depth = 0): void {
    const name = item.path[depth];
    if (name === undefined) return void this.#items.add(item);
    let flow = this.#flows.get(name);
    if (flow === undefined) this.#flows.set(name, (flow = new FairQueue(this.#quantum)));
    flow.add(item, depth + 1);
  }

  /** The item whose turn it is. It stays in the queue. */
  next(): Item | undefined {
    for (const [name, flow] of this.#flows) {
      const item = flow.next() as Item;
      if (flow.#credit >= item.cost || this.#flows.size === 1) return item;
      flow.#credit += this.#quantum;
      // The iteration reaches the flow again after all others.
      this.#flows.delete(name);
      this.#flows.set(name, flow);
    }
    return this.#items.values().next().value;
  }

  /** The item's flows pay `cost`, which is 0 if it was not served. */
  remove(item: Item, cost: number, depth = 0): void {
    const name = item.path[depth];
    if (name === undefined) return void this.#items.delete(item);
    const flow = this.#flows.get(name);
    assert(flow !== undefined, 'an item is removed from its queue once');
    flow.remove(item, cost, depth + 1);
    flow.#credit = Math.max(0, flow.#credit - cost);
    if (flow.#flows.size + flow.#items.size === 0) this.#flows.delete(name);
  }
}
