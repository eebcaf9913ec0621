/** The messages of one transfer that wait at the receiver for those before them. */

export class EarlyMessages {
  readonly #bytesMax: number;
  #bytes = 0;
  readonly #waiting: ((mayContinue: boolean) => void)[] = [];

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Resolves with true at the next `advance`, and with false if the message is dismissed or exceeds the window. */
  wait(bytes: number): Promise<boolean> {
    if (this.#waiting.length > 0 && this.#bytes + bytes > this.#bytesMax) return Promise.resolve(false);
    this.#bytes += bytes;
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  /** A message has been handled, so it may be the turn of another. */
  advance(): void {
    this.#wake(true);
  }

  /** The attempt that sent them is over, so the messages that they wait for may never come. */
  dismiss(): void {
    this.#wake(false);
  }

  #wake(mayContinue: boolean): void {
    this.#bytes = 0;
    for (const resolve of this.#waiting.splice(0)) resolve(mayContinue);
  }
}
