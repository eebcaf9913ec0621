/**
 * Tells how much heavy work a node takes on at once. Large allowances give throughput, because more work shares a flush
 * or a message, but a light call waits behind that work. So the allowances shrink when a light caller has waited too
 * long, and grow again while none has, as CockroachDB's admission control follows its scheduling latency.
 *
 * Two waits are measured, and neither includes the network or the disk of a quiet cluster: the length of a turn of the
 * event loop, and the time by which a write's commit exceeds the fastest. A call's whole latency would be the wrong
 * measure, because it includes the distance between nodes, which no allowance can shorten.
 */
import type { Clock } from '../../base/clock.ts';
import { nodeAccount, type Account } from './account.ts';
import { RecentLoad } from './recent-load.ts';

export interface PaceOptions {
  readonly clock: Pick<Clock, 'monotonicMs'>;
  /** Runs its callback once, after pending I/O has been processed. */
  readonly schedule: (callback: () => void) => void;
}

const factorMin = 1;
const factorMax = 4;
/** A longer wait of a light caller shrinks the allowances in proportion. */
const waitMsMax = 32;
/** A call waits for about four turns, on the leader and on a follower. */
const lightTurnMsMax = waitMsMax / 4;
/** Without a light caller, a turn need only be short enough for heartbeats. */
const turnMsMax = 60;
/**
 * The allowances grow by this factor after each period without a long wait, and so recover in about a second. A light
 * caller that pauses for longer than that finds them large again.
 */
const growth = 1.5;
const periodMs = 250;
/** A node is busy from this recent load on. Less would fit in the smallest allowance of a single turn. */
const busyCostMin = 128;
/** How long an owner is expected to return. */
const ownerMemoryMs = 5000;

export class Pace {
  /** Multiplies the scheduler's allowances. */
  factor = factorMax;
  /** Whether steps of more than one owner have arrived lately. The node's own do not count. */
  hasSeveralOwners = false;
  readonly #options: PaceOptions;
  readonly #load = new RecentLoad();
  #periodStartedAt: number;
  #hasShrunk = false;
  #isTimingTurn = false;
  /** The caller of this period's latest step. */
  #latest: Account | undefined;
  /** That of the previous period, while the node is not busy. */
  #bystander: Account | undefined;
  /** The owner of the latest step, and the start of the period of that step and of the latest of any other owner. */
  #owner = nodeAccount.owner;
  #ownerAt = -Infinity;
  #otherOwnerAt = -Infinity;

  constructor(options: PaceOptions) {
    this.#options = options;
    this.#periodStartedAt = options.clock.monotonicMs();
  }

  /** Call it for each step that arrives. Returns whether the caller is light, so that its waits count. */
  note(account: Account, cost: number): boolean {
    const isLight = this.#load.add(account, cost);
    if (this.#bystander !== undefined && this.#isBusy) this.#beginBurst(account, this.#bystander);
    if (account.owner === nodeAccount.owner) return false;
    this.#latest = account;
    this.#noteOwner(account.owner);
    if (isLight) this.#timeTurn(lightTurnMsMax);
    return isLight;
  }

  /** A light caller has waited this much longer than on a quiet node. */
  waited(waitMs: number): void {
    this.#limit(waitMs, waitMsMax);
  }

  /** Call it at least once per tick. */
  advance(): void {
    const nowMs = this.#options.clock.monotonicMs();
    if (nowMs < this.#periodStartedAt + periodMs) return;
    this.#periodStartedAt = nowMs;
    if (!this.#hasShrunk) this.factor = Math.min(factorMax, this.factor * growth);
    this.#hasShrunk = false;
    if (this.#isBusy) this.#timeTurn(turnMsMax);
    this.#bystander = this.#isBusy ? undefined : this.#latest;
    this.#latest = undefined;
    this.#load.fade();
  }

  get #isBusy(): boolean {
    return this.#load.total >= busyCostMin;
  }

  /** A wait is known only when it is over. A burst beside another caller therefore starts small. */
  #beginBurst({ owner, client }: Account, bystander: Account): void {
    if (owner !== bystander.owner || client !== bystander.client) this.#shrink(factorMin);
    this.#bystander = undefined;
  }

  #limit(ms: number, msMax: number): void {
    if (ms > msMax) this.#shrink((this.factor * msMax) / ms);
  }

  #shrink(factor: number): void {
    this.factor = Math.max(factorMin, factor);
    this.#hasShrunk = true;
  }

  #noteOwner(owner: string): void {
    if (owner !== this.#owner) this.#otherOwnerAt = this.#ownerAt;
    this.#owner = owner;
    this.#ownerAt = this.#periodStartedAt;
    this.hasSeveralOwners = this.#ownerAt < this.#otherOwnerAt + ownerMemoryMs;
  }

  /** Measures the next whole turn of the event loop. */
  #timeTurn(msMax: number): void {
    if (this.#isTimingTurn) return;
    this.#isTimingTurn = true;
    const { clock, schedule } = this.#options;
    schedule(() => {
      const startedAt = clock.monotonicMs();
      schedule(() => {
        this.#isTimingTurn = false;
        this.#limit(clock.monotonicMs() - startedAt, msMax);
      });
    });
  }
}
