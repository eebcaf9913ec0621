/**
 * Limits how many watches of a store are starting at once. Each needs its own connection and perhaps a listing, and
 * thousands would time out together. The limit grows while starts are quick, and shrinks while they are slow.
 *
 * A watch's timeout covers only its first start, and the default timeout is extended while other watches start
 * successfully. A watch that reconnects waits without limit.
 */
import { performance } from 'node:perf_hooks';
import { clearInterval, clearTimeout, setInterval, setTimeout } from '../../base/real-timers.ts';

const slotsMin = 4;
const slotsInitial = 16;
const slotsMax = 64;
const quickStartMs = 1000;
/**
 * A start may be waiting for a locked key or a frozen node. While others are queued, the oldest one gives up its slot
 * whenever none has succeeded for `stalledMs`, or once it has had it for `slotMs`.
 */
const stalledMs = 500;
const slotMs = 10_000;

/** Frees the slot. It may be called more than once. */
export type ReleaseStart = (succeeded: boolean) => void;

export interface StartRequest {
  /** The watched key or prefix. One target gets at most half of the slots, so a stuck key does not delay the others. */
  readonly target: string;
  readonly signal: AbortSignal;
  /** The remaining wait. Called again when that time has passed, unless it is infinite. */
  readonly leftMs: () => number;
}

interface WatchStartSlot {
  readonly target: string;
  readonly takenAtMs: number;
}

export class WatchStarts {
  /** When a start last succeeded, on the clock of `performance.now`. */
  succeededAtMs = -Infinity;
  #limit = slotsInitial;
  /** Oldest first. */
  readonly #slots = new Set<WatchStartSlot>();
  /** By target. The first target that is below its limit is served next. */
  readonly #waiting = new Map<string, Set<() => void>>();
  #stallTimer: NodeJS.Timeout | undefined;

  /** Resolves with undefined if the request is aborted or runs out of time first. */
  take({ target, signal, leftMs }: StartRequest): Promise<ReleaseStart | undefined> {
    if (this.#hasSlotFor(target)) return Promise.resolve(this.#occupy(target));
    return new Promise((resolve) => {
      const queue = this.#waiting.get(target) ?? new Set();
      let timer: NodeJS.Timeout | undefined;
      const leave = (release?: ReleaseStart): void => {
        clearTimeout(timer);
        signal.removeEventListener('abort', giveUp);
        queue.delete(start);
        if (queue.size === 0) this.#waiting.delete(target);
        if (this.#waiting.size === 0) clearInterval(this.#stallTimer);
        resolve(release);
      };
      const start = (): void => leave(this.#occupy(target));
      const giveUp = (): void => leave();
      const checkTime = (): void => {
        const ms = leftMs();
        if (ms <= 0) giveUp();
        else if (ms < Infinity) timer = setTimeout(checkTime, Math.ceil(ms));
      };
      if (this.#waiting.size === 0) this.#stallTimer = setInterval(() => this.#freeStalledSlot(), stalledMs);
      this.#waiting.set(target, queue.add(start));
      signal.addEventListener('abort', giveUp);
      checkTime();
    });
  }

  #hasSlotFor(target: string): boolean {
    if (this.#slots.size >= this.#limit) return false;
    return [...this.#slots].filter((slot) => slot.target === target).length < this.#limit / 2;
  }

  #occupy(target: string): ReleaseStart {
    const slot = { target, takenAtMs: performance.now() };
    this.#slots.add(slot);
    return (succeeded) => {
      if (succeeded) {
        this.succeededAtMs = performance.now();
        const step = this.succeededAtMs - slot.takenAtMs < quickStartMs ? 1 : -1;
        this.#limit = Math.min(slotsMax, Math.max(slotsMin, this.#limit + step));
      }
      this.#slots.delete(slot);
      this.#startQueued();
    };
  }

  #freeStalledSlot(): void {
    const [oldest] = this.#slots;
    const nowMs = performance.now();
    if (oldest === undefined || (nowMs - this.succeededAtMs < stalledMs && nowMs - oldest.takenAtMs < slotMs)) return;
    this.#slots.delete(oldest);
    this.#startQueued();
  }

  /** A target that is served moves to the end, where the iteration finds it again. */
  #startQueued(): void {
    for (const [target, queue] of this.#waiting) {
      if (this.#slots.size >= this.#limit) return;
      if (!this.#hasSlotFor(target)) continue;
      this.#waiting.delete(target);
      this.#waiting.set(target, queue);
      const [start] = queue;
      start?.();
    }
  }
}
