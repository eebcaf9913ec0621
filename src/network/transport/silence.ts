/** Measures for how long a connection has received nothing. */
import type { Clock } from '../../base/clock.ts';
import type { TransportConfig } from '../../config/config.ts';

type Timing = Pick<TransportConfig, 'pingIntervalMs' | 'silenceTimeoutMs'>;

export class Silence {
  readonly #timing: Timing;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  #receivedAtMs: number;
  #hasReceived = false;
  #silentBeats = 0;

  constructor(timing: Timing, clock: Pick<Clock, 'monotonicMs'>) {
    this.#timing = timing;
    this.#clock = clock;
    this.#receivedAtMs = clock.monotonicMs();
  }

  /**
   * A ping or pong is clearly late, and half of the timeout has passed. Closing a connection fails its requests, so
   * that waits for the whole timeout. Waking a quiesced group is cheap, and its election timeout only starts then.
   */
  get isOverdue(): boolean {
    const { pingIntervalMs, silenceTimeoutMs } = this.#timing;
    return this.#clock.monotonicMs() - this.#receivedAtMs > Math.max(1.5 * pingIntervalMs, silenceTimeoutMs / 2);
  }

  /** Bytes have arrived. */
  end(): void {
    this.#hasReceived = true;
    this.#receivedAtMs = this.#clock.monotonicMs();
  }

  /**
   * Called every `pingIntervalMs`. Returns the length of the silence, for which it counts calls instead of reading the
   * clock. A node that was itself paused therefore sees only one interval, and does not drop healthy peers.
   */
  beat(): number {
    this.#silentBeats = this.#hasReceived ? 0 : this.#silentBeats + 1;
    this.#hasReceived = false;
    return this.#silentBeats * this.#timing.pingIntervalMs;
  }
}
