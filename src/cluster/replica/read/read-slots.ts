/** Limits the reads that a partition has in storage at once. Further reads wait in order of arrival. */
import type { Clock } from '../../../base/clock.ts';

export class ReadSlots {
  readonly #clock: Clock;
  readonly #waiting = new Set<() => void>();
  #free: number;

  constructor(clock: Clock, slots: number) {
    this.#clock = clock;
    this.#free = slots;
  }

  get waiting(): number {
    return this.#waiting.size;
  }

  maybeTake(): boolean {
    if (this.#free === 0) return false;
    this.#free -= 1;
    return true;
  }

  /** Call it after `maybeTake` has failed. Resolves with whether a slot was taken by `giveUpAt`. */
  wait(giveUpAt: number): Promise<boolean> {
    return new Promise((resolve) => {
      const grant = (): void => {
        cancelTimer();
        resolve(true);
      };
      const cancelTimer = this.#clock.after(Math.max(0, giveUpAt - this.#clock.monotonicMs()), () => {
        this.#waiting.delete(grant);
        resolve(false);
      });
      this.#waiting.add(grant);
    });
  }

  release(): void {
    const [next] = this.#waiting;
    if (next === undefined) this.#free += 1;
    else this.#waiting.delete(next);
    next?.();
  }
}
