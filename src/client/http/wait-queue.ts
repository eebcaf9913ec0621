/** A first-in, first-out queue of waiting calls. A call can leave at any time. */
import { performance } from 'node:perf_hooks';
import { clearTimeout, setImmediate, setTimeout } from '../../base/real-timers.ts';
import { onAbort } from '../abort.ts';

export interface WaitLimits {
  /** Called again when the returned time has passed, because a deadline may move. */
  readonly leftMs: () => number;
  readonly signal?: AbortSignal | undefined;
}

interface Waiter<Item> {
  readonly item: Item;
  readonly end: (isWoken: boolean) => void;
}

export class WaitQueue<Item> {
  readonly #waiters = new Set<Waiter<Item>>();
  /** Kept between calls: a new iterator would pass over all the deleted entries each time. */
  readonly #next = this.#waiters.values();

  get size(): number {
    return this.#waiters.size;
  }

  /** Resolves to true when woken, and to false when its time is up, its signal aborts or the queue is cleared. */
  wait(item: Item, { leftMs, signal }: WaitLimits): Promise<boolean> {
    return new Promise((resolve) => {
      const end = (isWoken: boolean): void => {
        clearTimeout(timer);
        stopListening?.();
        this.#waiters.delete(waiter);
        resolve(isWoken);
      };
      const check = (): void => {
        if (!this.#waiters.has(waiter)) return;
        if (leftMs() >= 1) timer = startTimer();
        else end(false);
      };
      // Responses that have arrived are read first: this process may be the one that was slow.
      const startTimer = (): NodeJS.Timeout => setTimeout(() => setImmediate(check), Math.max(1, leftMs()));
      const waiter = { item, end };
      const stopListening = signal && onAbort(signal, () => end(false));
      let timer = startTimer();
      this.#waiters.add(waiter);
    });
  }

  /** Wakes the call that has waited longest, and returns its item. */
  wakeNext(): Item | undefined {
    if (this.#waiters.size === 0) return undefined;
    // The iterator never reaches its end, so it also sees the waiters that are added later.
    const { item, end } = this.#next.next().value as Waiter<Item>;
    end(true);
    return item;
  }

  clear(): void {
    for (const { end } of this.#waiters) end(false);
  }
}

export function waitLimitsOf(ms: number): WaitLimits {
  const untilMs = performance.now() + ms;
  return { leftMs: () => untilMs - performance.now() };
}
