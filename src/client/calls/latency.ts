/** Tracks the latency of one kind of request, to avoid sending a write that would outlast its deadline. */
import { clientLimits } from '../limits.ts';

/** A single slow response, such as the first after an election, says little about the next. */
const samplesMin = 4;
/** A factor that allows for requests slower than the average. */
const margin = 3;

export class Latency {
  #averageMs = 0;
  #samples = 0;

  add(ms: number): void {
    this.#samples += 1;
    this.#averageMs += (ms - this.#averageMs) / Math.min(this.#samples, 8);
  }

  /** The time that a queued write must have left to be sent. A write that has not waited always has enough. */
  neededMs(timeoutMs: number): number {
    const expectedMs = this.#samples < samplesMin ? 0 : margin * this.#averageMs;
    return Math.min(timeoutMs / 2, Math.max(attemptMsMin(timeoutMs), expectedMs));
  }
}

/** The time that a write should have left for any attempt. */
export function attemptMsMin(timeoutMs: number): number {
  return Math.min(timeoutMs, clientLimits.timeoutMsDefault) * clientLimits.attemptShareMin;
}
