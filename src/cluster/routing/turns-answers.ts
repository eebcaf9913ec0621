/**
 * Answers that come in the midst of a turn of the event loop: told behind it, all together, so that what the turn has to send to peers and to
 * write to the disk does not wait until clients were answered.
 */
export class TurnsAnswers<Outcome> {
  #waiting: { readonly settle: (outcome: Outcome) => void; readonly outcome: Outcome }[] = [];

  tell(settle: (outcome: Outcome) => void, outcome: Outcome): void {
    if (this.#waiting.length === 0) queueMicrotask(this.#deliver);
    this.#waiting.push({ settle, outcome });
  }

  readonly #deliver = (): void => {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const { settle, outcome } of waiting) settle(outcome);
  };
}
