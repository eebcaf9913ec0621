/**
 * Bounds the memory of the spans that counts cut off at their bounds, in all groups of a node. The number of the other
 * spans follows the number of keys.
 */
import type { CountedSpans } from './counted-spans.ts';
import type { NameBounds } from './overlay.ts';

/** The heap taken by a span without the characters of its bound. */
const spanHeapBytes = 160;

export class CountsBudget {
  readonly #bytesMax: number;
  readonly #cut = new Set<CountedSpans>();
  #bytes = 0;

  /** With 0, no spans are kept. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get isEnabled(): boolean {
    return this.#bytesMax > 0;
  }

  /** Once the budget is used up, small spans are joined. A count that is still repeated then cuts them again. */
  chargeCuts(spans: CountedSpans, { from, to }: NameBounds): void {
    this.#cut.add(spans);
    this.#bytes += spanHeapBytes + from.length + to.length;
    if (this.#bytes <= this.#bytesMax) return;
    for (const one of this.#cut) one.joinSmall();
    this.#cut.clear();
    this.#bytes = 0;
  }

  release(spans: CountedSpans): void {
    this.#cut.delete(spans);
  }
}
