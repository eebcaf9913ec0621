/**
 * Limits how many watches of a store are connecting at once. Each needs a connection of its own, and thousands of
 * simultaneous handshakes would time out together.
 */
import { performance } from 'node:perf_hooks';

const startsMax = 32;
/** A slower start may be waiting for a locked key or a frozen node, and gives up its slot. */
const slotMs = 250;

/** Ends the attempt that had the slot. */
export type ReleaseStart = (succeeded: boolean) => void;

export interface StartRequest {
  /** What is watched. Targets take turns, so that many watches of one stuck key do not delay the others. */
  readonly target: string;
  readonly signal: AbortSignal;
  /** How much longer it may wait. It is asked again when that time has passed, unless it is infinite. */
  readonly leftMs: () => number;
}

export class WatchStarts {
  /** When an attempt last succeeded, on the clock of `performance.now`. */
  succeededAtMs = -Infinity;
  #running = 0;
  /** By target. The next turn is that of the first. */
  readonly #waiting = new Map<string, Set<() => void>>();

  /** Resolves with undefined if the request is aborted or runs out of time first. */
  take({ target, signal, leftMs }: StartRequest): Promise<ReleaseStart | undefined> {
    if (this.#running < startsMax) return Promise.resolve(this.#occupy());
    return new Promise((resolve) => {
      const queue = this.#waiting.get(target) ?? new Set();
      let timer: NodeJS.Timeout | undefined;
      const leave = (release?: ReleaseStart): void => {
        clearTimeout(timer);
        signal.removeEventListener('abort', giveUp);
        queue.delete(start);
        if (queue.size === 0) this.#waiting.delete(target);
        resolve(release);
      };
      const start = (): void => leave(this.#occupy());
      const giveUp = (): void => leave();
      const checkTime = (): void => {
        const ms = leftMs();
        if (ms <= 0) giveUp();
        else if (ms < Infinity) timer = setTimeout(checkTime, Math.ceil(ms));
      };
      this.#waiting.set(target, queue.add(start));
      signal.addEventListener('abort', giveUp);
      checkTime();
    });
  }

  #occupy(): ReleaseStart {
    let isHeld = true;
    const release = (succeeded: boolean): void => {
      if (succeeded) this.succeededAtMs = performance.now();
      if (!isHeld) return;
      isHeld = false;
      clearTimeout(timer);
      this.#running -= 1;
      this.#startNext();
    };
    const timer = setTimeout(() => release(false), slotMs);
    this.#running += 1;
    return release;
  }

  #startNext(): void {
    const [next] = this.#waiting;
    if (next === undefined) return;
    const [target, queue] = next;
    this.#waiting.delete(target);
    this.#waiting.set(target, queue);
    const [start] = queue;
    start?.();
  }
}
