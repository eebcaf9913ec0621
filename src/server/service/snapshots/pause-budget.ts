/** Keeps the pauses that readers cause within a twentieth of the time. Like `ByteRate`, it tracks when they are paid for. */
import type { Clock } from '../../../base/clock.ts';

const timePerPause = 20;
/** Up to this much time without a pause counts towards later ones, so that occasional readers do not wait. */
const savedMsMax = 1000;

export class PauseBudget {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #savedMsMax: number;
  /** Monotonic ms. */
  #paidAt = -Infinity;

  constructor(clock: Pick<Clock, 'monotonicMs'>, { slack = 1 } = {}) {
    this.#clock = clock;
    this.#savedMsMax = slack * savedMsMax;
  }

  /** How long the next pause must wait. */
  waitMs(): number {
    return Math.max(0, Math.ceil(this.#paidAt - this.#clock.monotonicMs()));
  }

  /** Call it at the end of a pause. */
  charge(pausedMs: number): void {
    const beganAt = this.#clock.monotonicMs() - pausedMs;
    this.#paidAt = Math.max(this.#paidAt, beganAt - this.#savedMsMax) + timePerPause * pausedMs;
  }
}
