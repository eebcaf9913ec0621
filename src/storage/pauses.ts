/** Cancellable delays that pace background work, so that it barely affects requests and ends at shutdown. */
import type { Clock } from '../base/clock.ts';

export class Pauses {
  readonly #after: Clock['after'];
  readonly #waiting = new Set<(shouldContinue: boolean) => void>();
  #stopped = false;

  constructor(after: Clock['after']) {
    this.#after = after;
  }

  /** Resolves to false if the work should stop. */
  pause(ms: number): Promise<boolean> {
    if (this.#stopped) return Promise.resolve(false);
    return new Promise((resolve) => {
      const end = (shouldContinue: boolean): void => {
        cancel();
        this.#waiting.delete(end);
        resolve(shouldContinue);
      };
      const cancel = this.#after(ms, () => end(true));
      this.#waiting.add(end);
    });
  }

  /** Ends the current pauses and all later ones. */
  stop(): void {
    this.#stopped = true;
    for (const end of this.#waiting) end(false);
  }
}
