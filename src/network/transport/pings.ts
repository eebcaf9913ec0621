/** The pings of one outbound connection. Pongs have no number, but each ping gets one, in order. */
import { RoundTrip } from '../../base/round-trips.ts';
import type { Clock } from '../../base/clock.ts';

export class Pings {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #roundTrip = new RoundTrip();
  /** Where each unanswered ping ends in the connection's bytes. */
  readonly #positions: number[] = [];
  /** When the ping that is being timed was sent. One that follows an unanswered ping would measure a queue. */
  #timedAtMs: number | undefined;
  #confirmedPosition = 0;

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock;
  }

  get roundTripMs(): number | undefined {
    return this.#roundTrip.ms;
  }

  get unanswered(): number {
    return this.#positions.length;
  }

  /** The peer has received at least this many bytes. */
  get confirmedPosition(): number {
    return this.#confirmedPosition;
  }

  /** A ping or hello was sent, which ends at `position` in the connection's bytes. */
  sent(position: number): void {
    if (this.unanswered === 0) this.#timedAtMs = this.#clock.monotonicMs();
    this.#positions.push(position);
  }

  answered(): void {
    const position = this.#positions.shift();
    if (position === undefined) return;
    if (this.#timedAtMs !== undefined) this.#roundTrip.add(this.#clock.monotonicMs() - this.#timedAtMs);
    this.#timedAtMs = undefined;
    this.#confirmedPosition = position;
  }
}
