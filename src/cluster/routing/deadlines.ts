/** Ends waits at their deadlines, even if their work never finishes. They share one timer, which stops when idle. */
import type { Clock } from '../../base/clock.ts';
import { asError } from '../../base/errors.ts';

/** Ends once: when its work finishes, or at its deadline. */
export interface Wait {
  readonly deadlineAt: number;
  /** Cleared when the wait ends, so that it retains no memory until the next sweep removes it. */
  expire: (() => void) | undefined;
}

export class Deadlines {
  readonly #clock: Clock;
  readonly #sweepMs: number;
  /** Includes waits that have ended since the last sweep: skipping them is cheaper than removing each one. */
  #waits: Wait[] = [];
  #sweeping = false;

  /** A wait ends at most `sweepMs` late. */
  constructor(clock: Clock, sweepMs: number) {
    this.#clock = clock;
    this.#sweepMs = sweepMs;
  }

  /** Calls `expired` once `deadlineAt` (monotonic ms) has passed, never before it, unless `end` was called first. */
  begin(deadlineAt: number, expired: () => void): Wait {
    const wait: Wait = { deadlineAt, expire: expired };
    this.#waits.push(wait);
    this.#ensureSweep();
    return wait;
  }

  /** Call when the work has finished. Returns false if the wait has already ended. */
  end(wait: Wait): boolean {
    if (wait.expire === undefined) return false;
    wait.expire = undefined;
    return true;
  }

  /** Settles like `work`, or with `expired()` at the deadline. Late work keeps running, and its result is ignored. */
  bound<T>(work: Promise<T>, deadlineAt: number, expired: () => T): Promise<T> {
    return new Promise((resolve, reject) => {
      const wait = this.begin(deadlineAt, () => resolve(expired()));
      work.then(
        (value) => this.end(wait) && resolve(value),
        (error: unknown) => this.end(wait) && reject(asError(error)),
      );
    });
  }

  #ensureSweep(): void {
    if (this.#sweeping || this.#waits.length === 0) return;
    this.#sweeping = true;
    this.#clock.after(this.#sweepMs, () => this.#sweep());
  }

  #sweep(): void {
    this.#sweeping = false;
    const now = this.#clock.monotonicMs();
    const overdue: Wait[] = [];
    this.#waits = this.#waits.filter((wait) => {
      if (wait.expire === undefined) return false;
      if (wait.deadlineAt > now) return true;
      overdue.push(wait);
      return false;
    });
    for (const wait of overdue) {
      const { expire } = wait;
      if (this.end(wait)) expire?.();
    }
    this.#ensureSweep();
  }
}
