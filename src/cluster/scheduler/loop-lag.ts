/** Measures sustained event loop lag. A new request waits at least that long, however little work it needs. */
import type { Clock } from '../../base/clock.ts';

const sampleIntervalMs = 250;
/** The window is one second plus the lag. */
const samples = 4;

export class LoopLag {
  readonly #clock: Clock;
  readonly #lagsMs = new Array<number>(samples).fill(0);
  #lastingMs = 0;
  #cancel: () => void;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#cancel = this.#schedule();
  }

  /** The smallest lag in the window, because one long turn or one garbage collection is not overload. */
  get lastingMs(): number {
    return this.#lastingMs;
  }

  close(): void {
    this.#cancel();
  }

  #schedule(): () => void {
    const dueAt = this.#clock.monotonicMs() + sampleIntervalMs;
    return this.#clock.after(sampleIntervalMs, () => {
      this.#lagsMs.shift();
      this.#lagsMs.push(Math.max(0, this.#clock.monotonicMs() - dueAt));
      this.#lastingMs = Math.min(...this.#lagsMs);
      this.#cancel = this.#schedule();
    });
  }
}
