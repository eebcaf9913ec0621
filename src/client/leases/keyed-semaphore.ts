/** A semaphore per name, which limits how many contenders run a step at once. The others wait in order of arrival. */
import { performance } from 'node:perf_hooks';
import { clearTimeout, setTimeout } from '../../base/real-timers.ts';
import { onAbort } from '../abort.ts';

interface KeyPermits {
  used: number;
  readonly waiting: Set<() => void>;
}

const timerMsMax = 2 ** 31 - 1;

export class KeyedSemaphore {
  readonly #perName: number;
  readonly #pools = new Map<string, KeyPermits>();

  constructor(perName: number) {
    this.#perName = perName;
  }

  hasWaiting(name: string): boolean {
    return (this.#pools.get(name)?.waiting.size ?? 0) > 0;
  }

  /**
   * Returns the function that frees the slot, which may be called repeatedly. Returns undefined instead at `untilMs`,
   * or when `signal` aborts.
   */
  async take(name: string, untilMs: number, signal: AbortSignal | undefined): Promise<(() => void) | undefined> {
    const pool = this.#pools.getOrInsertComputed(name, () => ({ used: 0, waiting: new Set() }));
    if (pool.used < this.#perName) pool.used += 1;
    else {
      let wake = (): void => undefined;
      await pause(untilMs, signal, (own) => pool.waiting.add((wake = own)));
      if (pool.waiting.delete(wake)) return undefined;
    }
    let isFree = false;
    return () => {
      if (isFree) return;
      isFree = true;
      pool.used -= 1;
      if (pool.used < this.#perName) admitNext(pool);
      if (pool.used === 0) this.#pools.delete(name);
    };
  }

  /** Gives up to `count` waiting contenders a slot beyond the limit. */
  admit(name: string, count: number): void {
    const pool = this.#pools.get(name);
    for (let left = count; pool !== undefined && left > 0; left -= 1) admitNext(pool);
  }
}

function admitNext(pool: KeyPermits): void {
  const [wake] = pool.waiting;
  if (wake === undefined) return;
  pool.waiting.delete(wake);
  pool.used += 1;
  wake();
}

/** Resolves when the function passed to `register` is called, at `untilMs`, or when `signal` aborts. */
export async function pause(
  untilMs: number,
  signal: AbortSignal | undefined,
  register: (wake: () => void) => void,
): Promise<void> {
  let wake = (): void => undefined;
  const woken = new Promise<void>((resolve) => (wake = resolve));
  const timer = setTimeout(wake, Math.min(Math.max(1, Math.ceil(untilMs - performance.now())), timerMsMax));
  const stopListening = signal && onAbort(signal, wake);
  register(wake);
  if (signal?.aborted !== true) await woken;
  clearTimeout(timer);
  stopListening?.();
}
