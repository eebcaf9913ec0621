/**
 * A sample of fixed size from a stream of weighted items: priority sampling (Duffield, Lund and Thorup, 2007).
 *
 * An item's priority is its weight divided by a random number, and the highest priorities stay. The sum over any subset
 * of the sample, with each item multiplied by its scale, is an unbiased estimate of the sum over the stream. A report
 * can therefore choose its filter and its grouping afterwards. While all items fit, the sums are exact.
 */

export interface Scaled<Item> {
  readonly item: Item;
  /** The number of items that this one stands for, at least 1. */
  readonly scale: number;
}

export class PrioritySample<Item> {
  readonly #size: number;
  readonly #random: () => number;
  /** Grows to twice the size, so that one sort serves many additions. */
  readonly #kept: { readonly item: Item; readonly weight: number; readonly priority: number }[] = [];
  /** The highest priority that was dropped. */
  #threshold = 0;

  constructor(size: number, random: () => number) {
    this.#size = size;
    this.#random = random;
  }

  /** `weight` must be positive. `build` runs only for the few items that may stay. */
  offer(weight: number, build: () => Item): void {
    const priority = weight / (1 - this.#random());
    if (priority <= this.#threshold) return;
    if (this.#kept.push({ item: build(), weight, priority }) > 2 * this.#size) this.trim();
  }

  items(): Scaled<Item>[] {
    this.trim();
    return this.#kept.map(({ item, weight }) => ({ item, scale: Math.max(1, this.#threshold / weight) }));
  }

  trim(): void {
    if (this.#kept.length <= this.#size) return;
    this.#kept.sort((one, other) => other.priority - one.priority);
    this.#threshold = this.#kept.splice(this.#size)[0]?.priority ?? this.#threshold;
  }
}
