/**
 * Decides when a node forwards a large write to its leader. The write shares a connection with heartbeats, which must not
 * queue behind dozens of them.
 *
 * A place is held until the leader responds, but for at most a second. The leader needs no place here to serve the write,
 * so two nodes never wait for each other's.
 */
import type { Clock } from '../../base/clock.ts';
import type { Account } from './account.ts';
import type { Pace } from './pace.ts';
import { CallerSteps } from './caller-steps.ts';
import { StepQueue, type QueueReadings } from './step-queue.ts';
import { lastStartOf, WriteWindow } from './write-window.ts';

export interface ForwardQueueOptions {
  readonly clock: Clock;
  readonly pace: Pace;
  readonly farthestMs: () => number;
}

/** Call it once the leader has responded, or the attempt has failed. */
export type EndForward = (isCommitted: boolean) => void;

/** A smaller write is forwarded at once. */
export const queuedForwardBytesMin = 64 * 1024;
const bytesPerCost = 8192;
const quantum = 16;

export class ForwardQueue {
  readonly #clock: Clock;
  readonly #queue: StepQueue;
  readonly #window: WriteWindow;
  readonly #callerSteps = new CallerSteps();

  constructor({ clock, pace, farthestMs }: ForwardQueueOptions) {
    this.#clock = clock;
    this.#window = new WriteWindow(farthestMs, pace);
    this.#queue = new StepQueue({
      clock,
      pace,
      quantum,
      turnCostMax: Infinity,
      hasRoom: () => this.#window.hasRoom(clock.monotonicMs()),
      explain: (account) =>
        `too many large writes wait to be forwarded, and ${this.#callerSteps.describe(account, 'forwarded writes')}`,
      wake: () => undefined,
    });
  }

  /** Resolves when the write may be sent, or with a reason once too little of its time is left. */
  take(account: Account, bytes: number, deadlineAt: number): Promise<EndForward | string> {
    const cost = Math.ceil(bytes / bytesPerCost);
    this.#callerSteps.add(account, 1);
    return new Promise((resolve) => {
      const start = (): void => resolve(this.#start(account, cost));
      const refuse = (reason: string): void => {
        this.#callerSteps.add(account, -1);
        resolve(reason);
      };
      if (this.#queue.maybeStart(cost, false)) return start();
      this.#queue.wait({ account, cost, giveUpAt: lastStartOf(this.#clock.monotonicMs(), deadlineAt), start, refuse });
    });
  }

  /** Call it at least once per tick, because places lapse. */
  turn(): void {
    this.#queue.turn();
  }

  readings(): QueueReadings {
    return this.#queue.readings();
  }

  #start(account: Account, cost: number): EndForward {
    const place = this.#window.take(cost, this.#clock.monotonicMs());
    return (isCommitted) => {
      if (isCommitted) this.#window.measure(place, this.#clock.monotonicMs(), this.#queue.size > 0);
      this.#window.release(place);
      this.#callerSteps.add(account, -1);
      this.#queue.advance();
    };
  }
}
