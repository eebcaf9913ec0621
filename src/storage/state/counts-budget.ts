/**
 * Bounds the memory that counts leave behind in all groups of a node: the spans that they cut off at their bounds, and
 * the ranges that were counted only once. The number of the other spans follows the number of keys.
 */
import type { CountedSpans } from './counted-spans.ts';
import type { NameBounds } from './overlay.ts';

/** The heap taken by a span without the characters of its bound. */
const spanHeapBytes = 160;
/** Likewise for a bound in a set. */
const boundHeapBytes = 64;

export class CountsBudget {
  readonly #bytesMax: number;
  readonly #cut = new Set<CountedSpans>();
  /** The lower bounds of the ranges that were counted once, and have no spans of their own. */
  readonly #countedOnce = new Map<CountedSpans, Set<string>>();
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
    this.#charge(spanHeapBytes + from.length + to.length);
  }

  /** Records a count, or forgets the earlier one that started at the same key. */
  noteCount(spans: CountedSpans, from: string): 'first' | 'repeated' {
    let counted = this.#countedOnce.get(spans);
    if (counted === undefined) this.#countedOnce.set(spans, (counted = new Set()));
    const bytes = boundHeapBytes + from.length;
    if (counted.delete(from)) {
      this.#bytes -= bytes;
      return 'repeated';
    }
    counted.add(from);
    this.#charge(bytes);
    return 'first';
  }

  release(spans: CountedSpans): void {
    this.#cut.delete(spans);
    this.#countedOnce.delete(spans);
  }

  #charge(bytes: number): void {
    this.#bytes += bytes;
    if (this.#bytes <= this.#bytesMax) return;
    for (const one of this.#cut) one.joinSmall();
    this.#cut.clear();
    this.#countedOnce.clear();
    this.#bytes = 0;
  }
}
