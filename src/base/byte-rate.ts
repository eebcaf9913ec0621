/**
 * A token bucket implemented by virtual scheduling (the generic cell rate algorithm, ITU-T I.371). Instead of refilling
 * on a timer, it tracks the time at which all granted bytes are paid for. Requests are granted in order.
 */
import type { Clock } from './clock.ts';

export interface ByteGrant {
  /** Resolves when the bytes may be sent, or at once when cancelled. Never rejects. */
  readonly granted: Promise<void>;
  /** Cancelling does not refund the bytes. */
  readonly cancel: () => void;
}

export class ByteRate {
  readonly #clock: Clock;
  readonly #bytesPerMs: number;
  readonly #burstMs: number;
  /** Monotonic ms. */
  #paidAt = -Infinity;

  /** After a pause, `burstBytes` pass at once. Any period t grants at most `burstBytes` + one grant + t × rate. */
  constructor(clock: Clock, rate: { readonly bytesPerSecondMax: number; readonly burstBytes: number }) {
    this.#clock = clock;
    this.#bytesPerMs = rate.bytesPerSecondMax / 1000;
    this.#burstMs = rate.burstBytes / this.#bytesPerMs;
  }

  take(bytes: number): ByteGrant {
    const now = this.#clock.monotonicMs();
    const startAt = Math.max(this.#paidAt, now - this.#burstMs);
    this.#paidAt = startAt + bytes / this.#bytesPerMs;
    if (startAt <= now) return { granted: Promise.resolve(), cancel: () => undefined };
    let grant: () => void = () => undefined;
    const granted = new Promise<void>((resolve) => (grant = resolve));
    const cancelTimer = this.#clock.after(startAt - now, grant);
    return {
      granted,
      cancel: () => {
        cancelTimer();
        grant();
      },
    };
  }

  /** Corrects an estimated grant by `bytes`, which is negative if the estimate was too high. */
  correct(bytes: number): void {
    this.#paidAt += bytes / this.#bytesPerMs;
  }
}
