/**
 * Notices when the application blocks the event loop while a store connects. On an open connection, a call is sent at
 * once and its response waits in the socket. Connecting takes several turns of the loop, so a block would use up the
 * timeout before the call was even sent.
 */
import { performance } from 'node:perf_hooks';
import { clearTimeout, setTimeout } from '../../base/real-timers.ts';

const tickMs = 100;
/** A longer gap between two ticks is a stall. */
const gapMsMax = 500;
/** Watching ends after this many ticks, so a process that stalls constantly still gets its timeouts. */
const ticksMax = 50;

export class LoopStalls {
  #endedAtMs = -Infinity;
  #tickedAtMs = 0;
  #ticksLeft = 0;
  #mayStart = true;
  #timer: NodeJS.Timeout | undefined;

  /** When the last stall ended, on the clock of `performance.now`. */
  get endedAtMs(): number {
    // After a stall, the timer that asks may run before this one's.
    if (this.#ticksLeft > 0 && performance.now() - this.#tickedAtMs > gapMsMax) this.#tick();
    return this.#endedAtMs;
  }

  /** A default timeout starts again after a stall. Returns the deadline that results. */
  extend(deadlineAtMs: number, timeoutMs: number): number {
    return Math.max(deadlineAtMs, this.endedAtMs + timeoutMs);
  }

  /** Starts watching, but only once until the store has connected. */
  connecting(): void {
    if (!this.#mayStart) return;
    this.#mayStart = false;
    if (this.#ticksLeft === 0) this.#tickedAtMs = performance.now();
    this.#ticksLeft = ticksMax;
    this.#tick();
  }

  /** Watching continues, because the first calls may still be redirected or queued. */
  connected(): void {
    this.#mayStart = true;
  }

  close(): void {
    this.#mayStart = false;
    this.#ticksLeft = 0;
    clearTimeout(this.#timer);
  }

  #tick(): void {
    const nowMs = performance.now();
    if (nowMs - this.#tickedAtMs > gapMsMax) this.#endedAtMs = nowMs;
    this.#tickedAtMs = nowMs;
    this.#ticksLeft -= 1;
    clearTimeout(this.#timer);
    if (this.#ticksLeft > 0) this.#timer = setTimeout(() => this.#tick(), tickMs).unref();
  }
}
