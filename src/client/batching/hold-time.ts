/**
 * How long a shared request holds back the next one to its node. A saturated node responds slowly, and more requests
 * would only make their batches smaller. Time on the network must not count, because requests overlap there for free.
 * It is the same for every request, so the time beyond the recent minimum is taken as the load.
 */
import { RoundTrip } from '../../base/round-trips.ts';
import { clientLimits } from '../limits.ts';

const holdMsMax = 200;
/** Under steady load even the fastest request has queued, so the excess is only a part of the wait. */
const excessFactor = 4;

export class HoldTime {
  readonly #fastest = new RoundTrip();
  #excessMs = 0;

  get ms(): number {
    return Math.min(holdMsMax, Math.max(clientLimits.recentRequestMs, Math.round(excessFactor * this.#excessMs)));
  }

  /** Takes the duration of a request. A long one has probably waited for a stalled partition, and is no sign of load. */
  add(tookMs: number): void {
    if (tookMs > holdMsMax) return;
    this.#fastest.add(tookMs);
    this.#excessMs += (tookMs - (this.#fastest.ms ?? 0) - this.#excessMs) / 8;
  }
}
