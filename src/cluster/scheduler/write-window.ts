/**
 * Bounds the cost of the writes between their admission and their commit, so that a small write does not queue behind
 * megabytes in the log, on a link or on a follower. As in TCP Vegas (Brakmo and Peterson, 1995), the window grows while
 * writes take little longer than the fastest. It thus follows the disks and the distance. No fixed window would suit
 * every cluster, because one that is too small makes a burst take further round trips.
 *
 * A commit needs only Raft messages, which wait for no window, so no two nodes wait for each other's.
 */
import type { Pace } from './pace.ts';

/** A write's place in the window. */
export interface WindowPlace {
  readonly cost: number;
  readonly startedAt: number;
}

const windowMin = 256;
/** A window starts with one minimum more for each round trip of this length, so that a burst needs no further trips. */
const roundTripMsPerMin = 10;
/** The window grows while writes queue for less than this multiple of the fastest commit, and less than this long. */
const delayFactor = 2;
const delayMsMax = 75;
/** The factor by which the estimate of the fastest commit may rise in one period. */
const fastestRise = 1.25;
/** A write stops counting after one or two periods, because a partition without a quorum must not block the others. */
const periodMs = 500;

/** A write that has waited keeps this share of its time for its commit, up to this long. */
const commitShare = 1 / 8;
const commitMsMax = 500;

/** The latest time at which a write that arrives now is still started. */
export function lastStartOf(nowMs: number, deadlineAt: number): number {
  return deadlineAt - Math.min(commitMsMax, (deadlineAt - nowMs) * commitShare);
}

export class WriteWindow {
  readonly #farthestMs: () => number;
  readonly #pace: Pick<Pace, 'factor'>;
  /** Undefined until the window is needed, and again once it has been idle. */
  #size: number | undefined;
  #fastestMs = Infinity;
  /** Until then, the window has its smallest size whatever the pace. */
  #cautiousUntil = -Infinity;
  #period = 0;
  /** The cost in flight that started in this period, and in the one before. */
  #recentCost = 0;
  #olderCost = 0;

  constructor(farthestMs: () => number, pace: Pick<Pace, 'factor'>) {
    this.#pace = pace;
    this.#farthestMs = farthestMs;
  }

  /** The last write may exceed the window, so that one of any size starts. */
  hasRoom(nowMs: number): boolean {
    this.#age(nowMs);
    const inFlight = this.#recentCost + this.#olderCost;
    if (inFlight < windowMin * (nowMs < this.#cautiousUntil ? 1 : this.#pace.factor)) return true;
    this.#size ??= windowMin * (1 + this.#farthestMs() / roundTripMsPerMin);
    return inFlight < this.#size;
  }

  take(cost: number, nowMs: number): WindowPlace {
    this.#age(nowMs);
    this.#recentCost += cost;
    return { cost, startedAt: nowMs };
  }

  release({ cost, startedAt }: WindowPlace): void {
    const age = this.#period - periodOf(startedAt);
    if (age === 0) this.#recentCost -= cost;
    else if (age === 1) this.#olderCost -= cost;
  }

  /** The write was committed. Returns how much longer it took than the fastest. `isContended`: others wait to start. */
  measure({ cost, startedAt }: WindowPlace, nowMs: number, isContended: boolean): number {
    const tookMs = nowMs - startedAt;
    this.#fastestMs = Math.min(this.#fastestMs, Math.max(1, tookMs));
    const waitMs = tookMs - this.#fastestMs;
    if (this.#size === undefined) return waitMs;
    const isSlow = waitMs > Math.min(delayFactor * this.#fastestMs, delayMsMax);
    if (isSlow) this.#size = Math.max(windowMin, this.#size - cost / 2);
    else if (isContended) this.#size += cost / 2;
    return waitMs;
  }

  /** The disk has stalled, and may have become slow. A large batch would then make the leaders seem stuck. */
  shrink(nowMs: number): void {
    this.#cautiousUntil = nowMs + 2 * periodMs;
    this.#size = windowMin;
  }

  #age(nowMs: number): void {
    const period = periodOf(nowMs);
    if (period === this.#period) return;
    const isNext = period === this.#period + 1;
    if (!isNext) this.#size = undefined;
    // In a larger window, the writes' own queue would raise the estimate, and that the window again.
    if ((this.#size ?? windowMin) <= windowMin) this.#fastestMs *= fastestRise;
    this.#olderCost = isNext ? this.#recentCost : 0;
    this.#recentCost = 0;
    this.#period = period;
  }
}

function periodOf(nowMs: number): number {
  return Math.floor(nowMs / periodMs);
}
