/**
 * Tells how much heavy work a node takes on at once. Short turns cost throughput, because less work shares a flush or a
 * message. So they are shortest only while a light caller is there to gain from it.
 */
import type { Clock } from '../../base/clock.ts';
import { nodeAccount, type Account } from './account.ts';

/** How long a light caller is expected to return. */
const memoryMs = 5000;
const fullSpeedFactor = 4;

export class Pace {
  /** Multiplies the scheduler's allowances. */
  factor = fullSpeedFactor;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  #light = nodeAccount;
  #lightAt = -Infinity;
  #sharedUntil = -Infinity;

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock;
  }

  /** Call it for each step that arrives. */
  note(account: Account, isLight: boolean): void {
    const nowMs = this.#clock.monotonicMs();
    if (!isLight) {
      const isOther = account.client !== this.#light.client || account.owner !== this.#light.owner;
      if (isOther) this.#sharedUntil = this.#lightAt + memoryMs;
      this.factor = nowMs < this.#sharedUntil ? 1 : fullSpeedFactor;
    } else if (account !== nodeAccount) {
      this.#light = account;
      this.#lightAt = nowMs;
    }
  }
}
