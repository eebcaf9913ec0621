/**
 * A period in which the node can respond to its peers. A starting process on a busy machine may stall for seconds, and a
 * single timer would then fire before the connections that arrived meanwhile were read. So a stall counts as one step.
 */
import type { Clock } from '../../base/clock.ts';

const stepMs = 100;

export class Countdown {
  readonly #clock: Pick<Clock, 'after'>;
  #leftMs: number;
  #cancel: () => void = () => undefined;

  constructor(clock: Pick<Clock, 'after'>, durationMs: number) {
    this.#clock = clock;
    this.#leftMs = durationMs;
  }

  get isOver(): boolean {
    return this.#leftMs <= 0;
  }

  start(): void {
    if (this.isOver) return;
    this.#cancel = this.#clock.after(stepMs, () => {
      this.#leftMs -= stepMs;
      this.start();
    });
  }

  stop(): void {
    this.#cancel();
  }
}
