/**
 * Remembers between which entries the shares of transactions were prepared and applied. A watch that reads old entries
 * can then tell, without reading the rest of the log, whether a share that was prepared before them is still to come.
 */

interface ShareSpan {
  readonly preparedAt: number;
  readonly appliedAt: number;
}

export class TransactionShareSpans {
  readonly #knownFrom: number;
  /** Both indexes ascend. A span that lies within a later one is dropped, because it changes no result. */
  #spans: ShareSpan[] = [];

  /** Every share that is applied after `appliedIndex` must be added. */
  constructor(appliedIndex: number) {
    this.#knownFrom = appliedIndex;
  }

  /** `firstIndex` is where the log begins. */
  add(span: ShareSpan, firstIndex: number): void {
    while ((this.#spans.at(-1)?.preparedAt ?? -Infinity) >= span.preparedAt) this.#spans.pop();
    this.#spans.push(span);
    if ((this.#spans[0] as ShareSpan).appliedAt >= firstIndex) return;
    this.#spans = this.#spans.filter(({ appliedAt }) => appliedAt >= firstIndex);
  }

  /** No share that was applied after `index` was prepared at or before the result, which is at most `index`. */
  finishedThrough(index: number): number {
    if (index < this.#knownFrom) return 0;
    const next = this.#spans[this.#spans.findLastIndex(({ appliedAt }) => appliedAt <= index) + 1];
    return next === undefined ? index : Math.max(0, Math.min(index, next.preparedAt - 1));
  }
}
