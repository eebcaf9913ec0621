/** Work that nobody waits for, in small pieces: it pauses between them, so that requests hardly notice, and ends early when the storage closes. */
import type { Clock } from '../base/clock.ts';

export class Pauses {
  readonly #after: Clock['after'];
  readonly #waiting = new Set<(mayGoOn: boolean) => void>();
  #stopped = false;

  constructor(after: Clock['after']) {
    this.#after = after;
  }

  /** Resolves to whether to go on. */
  pause(ms: number): Promise<boolean> {
    if (this.#stopped) return Promise.resolve(false);
    return new Promise((resolve) => {
      const end = (mayGoOn: boolean): void => {
        cancel();
        this.#waiting.delete(end);
        resolve(mayGoOn);
      };
      const cancel = this.#after(ms, () => end(true));
      this.#waiting.add(end);
    });
  }

  /** Ends those that are under way, and all to come. */
  stop(): void {
    this.#stopped = true;
    for (const end of this.#waiting) end(false);
  }
}
