/**
 * Starts steps at once while there is room for them, and otherwise in a fair order. A step's cost is an estimate of its
 * work, in units of one small put.
 *
 * A turn of the event loop starts steps only up to a total cost, so that Raft messages, which never wait here, are
 * handled within a few milliseconds. The next turn follows at once, so a node with nothing else to do loses no speed.
 */
import type { Clock } from '../../base/clock.ts';
import type { Account } from './account.ts';
import { FairQueue, type FairItem } from './fair-queue.ts';
import type { Pace } from './pace.ts';

/** Exactly one of `start` and `refuse` is called, once. */
export interface ScheduledStep {
  readonly account: Account;
  readonly cost: number;
  /** Monotonic ms. The step is refused if it has not started by then. */
  readonly giveUpAt: number;
  readonly start: () => void;
  /** The step had no effect. `reason` is a clause in lower case. */
  readonly refuse: (reason: string) => void;
}

export interface StepQueueOptions {
  readonly clock: Pick<Clock, 'monotonicMs' | 'after'>;
  readonly pace: Pick<Pace, 'factor'>;
  /** See `FairQueue`. */
  readonly quantum: number;
  /** No step starts once those of the turn have cost this much, times the pace. */
  readonly turnCostMax: number;
  /** Whether the resource that the steps use can take another. It keeps a reserve for light steps. */
  readonly hasRoom: (isLight: boolean) => boolean;
  /** Called for each step that starts in its turn, and not as a light one. */
  readonly onStart?: () => void;
  /** Says why a step did not start in time. */
  readonly explain: (account: Account) => string;
  /** Asks for a call of `turn` after pending I/O has been processed. */
  readonly wake: () => void;
}

export interface QueueReadings {
  readonly waiting: number;
  /** How long the oldest of them has waited. */
  readonly longestWaitMs: number;
  /** The steps that had to wait and have left the queue, and the sum of their waits. */
  readonly waited: number;
  readonly waitedMs: number;
  readonly refused: number;
}

export interface WaitingStep extends FairItem {
  readonly step: ScheduledStep;
  readonly since: number;
  readonly cancelTimer: () => void;
}

/** The cost of the light steps that may pass the queue in one turn. Further ones wait like any other. */
const lightTurnCostMax = 64;
/**
 * The steps up to this cost get half of a queue together, however many callers send larger ones. A get therefore does
 * not wait for a whole round of callers with costly steps.
 */
const smallCostMax = 8;
/** A larger step is ordered like one of this cost, which bounds the rounds that it waits for its credit. */
const orderedCostMax = 1024;

export class StepQueue {
  readonly #options: StepQueueOptions;
  readonly #order: FairQueue<WaitingStep>;
  /** In order of arrival. */
  readonly #waiting = new Set<WaitingStep>();
  readonly #totals = { waited: 0, waitedMs: 0, refused: 0 };
  /** The cost started since the last `turn`. That is called only when it is needed, so these can span many turns. */
  #turnCost = 0;
  #lightTurnCost = 0;

  constructor(options: StepQueueOptions) {
    this.#options = options;
    this.#order = new FairQueue(options.quantum);
  }

  get size(): number {
    return this.#waiting.size;
  }

  get #isTurnOver(): boolean {
    return this.#turnCost >= this.#options.turnCostMax * this.#options.pace.factor;
  }

  /** Returns whether a step may start now, and counts it if so. Otherwise pass it to `wait`. */
  maybeStart(cost: number, isLight: boolean): boolean {
    const { hasRoom, wake } = this.#options;
    if (this.#waiting.size === 0 && this.#hasRoom()) {
      this.#charge(cost);
      return true;
    }
    if (!isLight || this.#lightTurnCost >= lightTurnCostMax || !hasRoom(true)) return false;
    this.#lightTurnCost += cost;
    wake();
    return true;
  }

  wait(step: ScheduledStep): void {
    const { clock, explain } = this.#options;
    const { account, giveUpAt } = step;
    const since = clock.monotonicMs();
    const waiting: WaitingStep = {
      step,
      since,
      path: [step.cost <= smallCostMax ? 'small' : 'large', account.owner, account.client, account.connection],
      cost: Math.min(step.cost, orderedCostMax),
      cancelTimer: clock.after(Math.max(0, Math.floor(giveUpAt - since)), () => this.refuse(waiting, explain(account))),
    };
    this.#waiting.add(waiting);
    this.#order.add(waiting);
    // A slower pace may have ended the turn.
    if (this.#isTurnOver) this.#options.wake();
  }

  /** Starts a new turn's allowance. A short turn renews only that of the light steps. */
  turn(isShort = false): void {
    this.#lightTurnCost = 0;
    if (isShort) return;
    this.#turnCost = 0;
    this.advance();
  }

  /** Starts the waiting steps for which there is room. Call it when room may have become free. */
  advance(): void {
    while (this.#waiting.size > 0 && this.#hasRoom()) {
      const waiting = this.#order.next() as WaitingStep;
      const { step } = waiting;
      // Timers can be late.
      if (this.#options.clock.monotonicMs() > step.giveUpAt) {
        this.refuse(waiting, this.#options.explain(step.account));
        continue;
      }
      this.#remove(waiting, waiting.cost);
      this.#charge(step.cost);
      step.start();
    }
    if (this.#waiting.size > 0 && this.#isTurnOver) this.#options.wake();
  }

  /** The waiting steps, oldest first. */
  steps(): readonly WaitingStep[] {
    return [...this.#waiting];
  }

  refuse(waiting: WaitingStep, reason: string): void {
    this.#remove(waiting, 0);
    this.countRefusal();
    waiting.step.refuse(reason);
  }

  /** For a step that is refused without waiting. */
  countRefusal(): void {
    this.#totals.refused += 1;
  }

  readings(): QueueReadings {
    const [oldest] = this.#waiting;
    const longestWaitMs = oldest === undefined ? 0 : this.#options.clock.monotonicMs() - oldest.since;
    return { waiting: this.size, longestWaitMs, ...this.#totals };
  }

  /** The last step may exceed the allowance, so that one of any cost starts. */
  #hasRoom(): boolean {
    return !this.#isTurnOver && this.#options.hasRoom(false);
  }

  #charge(cost: number): void {
    this.#turnCost += cost;
    this.#options.onStart?.();
    if (this.#isTurnOver) this.#options.wake();
  }

  #remove(waiting: WaitingStep, paid: number): void {
    waiting.cancelTimer();
    this.#waiting.delete(waiting);
    this.#order.remove(waiting, paid);
    this.#totals.waited += 1;
    this.#totals.waitedMs += this.#options.clock.monotonicMs() - waiting.since;
  }
}
