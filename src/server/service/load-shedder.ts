/** Decides whether the node takes another request. A protocol asks on arrival, before it spends time on parsing. */
import type { LimitsConfig } from '../../config/config.ts';
import type { Clock } from '../../base/clock.ts';
import { LoopLag } from './loop-lag.ts';
import { refusal, type Refusal } from './refusal.ts';

export class LoadShedder {
  readonly #limits: LimitsConfig;
  readonly #lag: LoopLag;

  constructor(limits: LimitsConfig, clock: Clock) {
    this.#limits = limits;
    this.#lag = new LoopLag(clock);
  }

  /** `requests` is the number in flight, including the new one. */
  check(requests: number): Refusal | undefined {
    const { requestsMax, loopLagMsMax } = this.#limits;
    if (requests > requestsMax) {
      return refusal('overloaded', `More than ${requestsMax} requests are in flight on this node. Retry later.`);
    }
    const lagMs = this.#lag.lastingMs;
    if (lagMs <= loopLagMsMax) return undefined;
    return refusal('overloaded', `This node's event loop is lagging by ${Math.round(lagMs)} ms. Retry later.`);
  }

  close(): void {
    this.#lag.close();
  }
}
