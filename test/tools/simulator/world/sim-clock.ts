import type { Clock } from '../../../../src/base/clock.ts';
import type { SimScheduler } from './scheduler.ts';

const wallStartMs = Date.UTC(2026, 0, 1);
/** Rounding can swallow a shorter delay, and a timer that is set again for the time left would then fire forever. */
const delayMsMin = 1e-6;

/** The errors of a machine's clocks, which persist across restarts. */
export interface ClockSetting {
  /** Monotonic seconds per true second. */
  readonly rate: number;
  wallOffsetMs: number;
}

/** The clocks of one start of a node. Its timers end with that start. */
export class SimClock implements Clock {
  readonly #scheduler: SimScheduler;
  readonly #setting: ClockSetting;
  readonly #deliver: (event: () => void) => void;

  /** `deliver` runs the callback of an expired timer. See `SimNode`. */
  constructor(scheduler: SimScheduler, setting: ClockSetting, deliver: (event: () => void) => void) {
    this.#scheduler = scheduler;
    this.#setting = setting;
    this.#deliver = deliver;
  }

  monotonicMs(): number {
    return this.#scheduler.now() * this.#setting.rate;
  }

  wallMs(): number {
    return wallStartMs + this.monotonicMs() + this.#setting.wallOffsetMs;
  }

  after(delayMs: number, callback: () => void): () => void {
    let cancelled = false;
    const trueMs = delayMs > 0 ? Math.max(delayMsMin, delayMs / this.#setting.rate) : 0;
    const cancel = this.#scheduler.after(trueMs, () =>
      this.#deliver(() => {
        if (cancelled) return;
        // The callback may resolve a promise.
        this.#scheduler.maySettlePromises();
        callback();
      }),
    );
    return () => {
      cancelled = true;
      cancel();
    };
  }
}
