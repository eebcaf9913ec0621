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
  /** Whether steps of more than one owner have arrived lately. The node's own do not count. */
  hasSeveralOwners = false;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  #light = nodeAccount;
  #lightAt = -Infinity;
  #sharedUntil = -Infinity;
  /** The owner of the latest step, and when the latest step of any other owner arrived. */
  #owner = nodeAccount.owner;
  #ownerAt = -Infinity;
  #otherOwnerAt = -Infinity;

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock;
  }

  /** Call it for each step that arrives. */
  note(account: Account, isLight: boolean): void {
    const nowMs = this.#clock.monotonicMs();
    this.noteOwner(account, nowMs);
    if (!isLight) {
      const isOther = account.client !== this.#light.client || account.owner !== this.#light.owner;
      if (isOther) this.#sharedUntil = this.#lightAt + memoryMs;
      this.factor = nowMs < this.#sharedUntil ? 1 : fullSpeedFactor;
    } else if (account !== nodeAccount) {
      // The light steps of a busy owner must not make the node forget a light caller of another.
      if (account.owner !== this.#light.owner) this.#sharedUntil = this.#lightAt + memoryMs;
      this.#light = account;
      this.#lightAt = nowMs;
    }
  }

  /** For a step that says nothing about the pace. */
  noteOwner({ owner }: Account, nowMs = this.#clock.monotonicMs()): void {
    if (owner === nodeAccount.owner) return;
    if (owner !== this.#owner) this.#otherOwnerAt = this.#ownerAt;
    this.#owner = owner;
    this.#ownerAt = nowMs;
    this.hasSeveralOwners = nowMs < this.#otherOwnerAt + memoryMs;
  }
}
