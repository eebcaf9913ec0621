/** Learns how long a split's steps take, so that no timeout is too short for the disks. */

const timeoutMsMax = 60_000;
/** The next step may be larger than the last, or wait for more syncs of other writes. */
const timeoutFactor = 4;

export class StepTime {
  readonly #timeoutMsMin: number;
  #timeoutMs: number;
  #lastMs = 0;
  #usualMs = 0;

  constructor(timeoutMsMin: number) {
    this.#timeoutMsMin = timeoutMsMin;
    this.#timeoutMs = timeoutMsMin;
  }

  get timeoutMs(): number {
    return this.#timeoutMs;
  }

  /** The time of a commit: the shorter of the last two steps, because one may have met a stall or an election. */
  get commitMs(): number {
    return this.#usualMs;
  }

  succeeded(tookMs: number): void {
    this.#usualMs = Math.min(this.#lastMs, tookMs);
    this.#lastMs = tookMs;
    this.#timeoutMs = this.#bounded(timeoutFactor * tookMs);
  }

  /** A step that used up its time gets twice as much. A quick refusal changes nothing. */
  failed(tookMs: number): void {
    this.#timeoutMs = Math.max(this.#timeoutMs, this.#bounded(2 * tookMs));
  }

  #bounded(ms: number): number {
    return Math.max(this.#timeoutMsMin, Math.min(timeoutMsMax, Math.ceil(ms)));
  }
}
