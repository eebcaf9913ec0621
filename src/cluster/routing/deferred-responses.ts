/** Defers client responses until the turn ends, so that replication and disk writes start first. */
export class DeferredResponses<Outcome> {
  #waiting: { readonly settle: (outcome: Outcome) => void; readonly outcome: Outcome }[] = [];

  add(settle: (outcome: Outcome) => void, outcome: Outcome): void {
    if (this.#waiting.length === 0) queueMicrotask(this.#deliver);
    this.#waiting.push({ settle, outcome });
  }

  readonly #deliver = (): void => {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const { settle, outcome } of waiting) settle(outcome);
  };
}
