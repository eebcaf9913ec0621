/** Ends waits at their deadline, whatever becomes of the work. One timer serves all, and none runs for long while nobody waits. */
import type { Clock } from '../../base/clock.ts';

/** Ends once: with its work, or at its deadline. */
export interface Wait {
  readonly deadlineAt: number;
  /** Undefined once it has ended: it is let go of only at the next sweep, and nothing is to hang on it until then. */
  expire: (() => void) | undefined;
}

export class Deadlines {
  readonly #clock: Clock;
  readonly #sweepMs: number;
  /** Those that have ended since the last sweep among them: to take each out by itself costs more than to step over it. */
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

  /** The work is done. False when that comes too late: who waited was told something else. */
  end(wait: Wait): boolean {
    if (wait.expire === undefined) return false;
    wait.expire = undefined;
    return true;
  }

  /** What `work` comes to, or what `expired` says once `deadlineAt` has passed. Work that is overtaken goes on unheard. */
  bound<T>(work: Promise<T>, deadlineAt: number, expired: () => T): Promise<T> {
    return new Promise((resolve, reject) => {
      const wait = this.begin(deadlineAt, () => resolve(expired()));
      work.then(
        (value) => this.end(wait) && resolve(value),
        (error: unknown) => this.end(wait) && reject(error instanceof Error ? error : new Error(String(error))),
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
    const due: Wait[] = [];
    this.#waits = this.#waits.filter((wait) => {
      if (wait.expire === undefined) return false;
      if (wait.deadlineAt > now) return true;
      due.push(wait);
      return false;
    });
    for (const wait of due) {
      const { expire } = wait;
      if (this.end(wait)) expire?.();
    }
    this.#ensureSweep();
  }
}
