/**
 * Limits how many workers of one store are starting at once. Each needs a lease, a watch and a few reads, and hundreds
 * that started together would time out the application's own calls.
 */
import { clearTimeout, setTimeout } from '../../../base/real-timers.ts';
import type { Store } from '../../../client/connect.ts';
import { hooksOf } from '../../common/transactions.ts';
import { workerLimits } from './limits.ts';

const byConnection = new WeakMap<object, Starts>();

export class Starts {
  #starting = 0;
  /** In order of arrival. */
  readonly #waiting = new Set<() => void>();

  /** A store shares them with its namespaces. */
  static of(store: Store): Starts {
    const connection = hooksOf(store)?.connection ?? store;
    return byConnection.getOrInsertComputed(connection, () => new Starts());
  }

  /** Resolves to a function that ends the start, and may be called more than once. An abort ends the wait early. */
  admit(signal: AbortSignal): Promise<() => void> {
    if (this.#starting < workerLimits.startsMax) return Promise.resolve(this.#occupy());
    return new Promise((resolve) => {
      const leave = (endStart: () => void): void => {
        this.#waiting.delete(start);
        signal.removeEventListener('abort', giveUp);
        resolve(endStart);
      };
      const start = (): void => leave(this.#occupy());
      const giveUp = (): void => leave(() => undefined);
      this.#waiting.add(start);
      signal.addEventListener('abort', giveUp);
    });
  }

  #occupy(): () => void {
    let hasEnded = false;
    const endStart = (): void => {
      if (hasEnded) return;
      hasEnded = true;
      clearTimeout(timer);
      this.#starting -= 1;
      const [next] = this.#waiting;
      next?.();
    };
    const timer = setTimeout(endStart, workerLimits.startMsMax);
    this.#starting += 1;
    return endStart;
  }
}
