/**
 * Decides when a leader proposes a client's write. Writes wait while the window is full or LevelDB is far behind.
 *
 * If the log's disk is slow, the writes that it cannot take within `limits.writeWaitMs` are refused, those of the
 * heaviest callers first. But most long flushes are stalls of a few hundred ms, in which a refusal only causes a retry.
 * On a disk that is otherwise fast, writes therefore wait for up to `limits.stallWaitMs`.
 */
import type { Clock } from '../../base/clock.ts';
import type { LimitsConfig } from '../../config/config.ts';
import { operationsIn } from '../../core/kv/command.ts';
import type { Account } from './account.ts';
import { LightSteps, type EndLightStep } from './light-steps.ts';
import type { Pace } from './pace.ts';
import { CallerSteps } from './caller-steps.ts';
import { StepQueue, type QueueReadings } from './step-queue.ts';
import type { WriteAdmission } from './write-admission.ts';
import { lastStartOf, WriteWindow, type WindowPlace } from './write-window.ts';

export interface WriteQueueOptions {
  readonly clock: Clock;
  readonly pace: Pace;
  readonly limits: Pick<LimitsConfig, 'stallWaitMs' | 'stalledBytesMax'>;
  readonly admission: WriteAdmission;
  /** Whether LevelDB lags so far that the writes of all callers would soon be refused. */
  readonly isStateLagging: () => boolean;
  readonly farthestMs: () => number;
  readonly wake: () => void;
}

/** Exactly one of `start` and `refuse` is called, once. */
export interface ClientWrite {
  readonly account: Account;
  readonly body: Buffer;
  /** Monotonic ms. */
  readonly deadlineAt: number;
  readonly start: (admitted: AdmittedWrite) => void;
  /** The write had no effect. */
  readonly refuse: (reason: string) => void;
}

export interface AdmittedWrite {
  /** The write starts to wait for a locked key, which costs the disk nothing. */
  readonly suspend: () => void;
  /** Its wait has ended. Call it before `end`. */
  readonly resume: () => void;
  readonly end: (isCommitted: boolean) => void;
}

const bytesPerCost = 2048;
/** The commands of one batch then start together, so that the client gets their results together and batches well. */
const quantum = 64;
/** See `LightSteps`. */
const lightCostMax = 16;
/** The memory of a request apart from its body: connection state, closures and headers. */
const bytesPerWrite = 1024;

export class WriteQueue {
  readonly #options: WriteQueueOptions;
  readonly #queue: StepQueue;
  readonly #window: WriteWindow;
  readonly #callerSteps = new CallerSteps();
  readonly #lightSteps: LightSteps;
  #waitingBytes = 0;
  /** When the current stall was first seen. */
  #stalledAt: number | undefined;

  constructor(options: WriteQueueOptions) {
    const { clock, pace, wake, farthestMs } = options;
    this.#options = options;
    this.#lightSteps = new LightSteps({
      callerSteps: this.#callerSteps,
      pace,
      costMax: lightCostMax,
      ownerCostMax: lightCostMax,
    });
    this.#window = new WriteWindow(farthestMs, pace);
    this.#queue = new StepQueue({
      clock,
      pace,
      wake,
      quantum,
      turnCostMax: Infinity,
      hasRoom: (isLight) => this.#hasRoom(isLight),
      explain: (account) => this.#explain(account),
    });
  }

  /** The writes that wait for a disk that has stalled. */
  get stalled(): number {
    return this.#isStalled ? this.#queue.size : 0;
  }

  /** Starts, queues or refuses the write. */
  add(write: ClientWrite): void {
    const { account, body } = write;
    const cost = operationsIn(body) + Math.floor(body.length / bytesPerCost);
    const isCallerLight = this.#options.pace.note(account, cost);
    const endLight = this.#lightSteps.maybeBegin(account, cost);
    const isLight = endLight !== undefined;
    if (this.#queue.maybeStart(cost, isLight)) {
      this.#callerSteps.add(account, 1);
      return write.start(this.#admit(account, cost, endLight, isLight && isCallerLight));
    }
    endLight?.();
    const { clock, limits } = this.#options;
    const nowMs = clock.monotonicMs();
    const cannotWait = this.#isStalled && write.deadlineAt - nowMs <= limits.stallWaitMs;
    const reason = cannotWait ? this.#explain(account) : this.refusal(account);
    if (reason === undefined) return this.#wait(write, cost, lastStartOf(nowMs, write.deadlineAt));
    this.#queue.countRefusal();
    write.refuse(reason);
  }

  /** The reason for which any write of this caller would be refused now, if there is one. */
  refusal(account: Account): string | undefined {
    const isFull = this.#isStalled ? this.#waitingBytes >= this.#options.limits.stalledBytesMax : this.#excess() >= 0;
    return isFull && this.#callerSteps.isHeavy(account) ? this.#explain(account) : undefined;
  }

  /** Called at the start of each turn. Starts the writes that fit, and refuses those that will not in time. */
  turn(): void {
    const { admission, clock } = this.#options;
    admission.turn();
    this.#stalledAt = this.#isStalled ? (this.#stalledAt ?? clock.monotonicMs()) : undefined;
    if (this.#stalledAt !== undefined) this.#window.shrink(clock.monotonicMs());
    this.#queue.turn();
    if (this.#queue.size === 0) return;
    if (this.#stalledAt === undefined) this.#refuseExcess();
    else this.#refuseStalled(this.#stalledAt);
  }

  stop(): void {
    for (const waiting of this.#queue.steps()) this.#queue.refuse(waiting, 'the node stopped before the write started');
  }

  readings(): QueueReadings {
    return this.#queue.readings();
  }

  get #isStalled(): boolean {
    const { admission } = this.#options;
    return admission.isStalled && admission.isFull;
  }

  /** By how many writes those in flight and waiting exceed what a slow disk takes. */
  #excess(): number {
    const { admission } = this.#options;
    return admission.isDiskQuick ? -Infinity : admission.inFlight + this.#queue.size - admission.inFlightMax;
  }

  #hasRoom(isLight: boolean): boolean {
    const { admission, isStateLagging, clock } = this.#options;
    if (isLight) return !this.#isStalled && admission.inFlight < admission.inFlightMax + lightCostMax;
    return !admission.isFull && !isStateLagging() && this.#window.hasRoom(clock.monotonicMs());
  }

  #wait(write: ClientWrite, cost: number, giveUpAt: number): void {
    const { account } = write;
    const bytes = write.body.length + bytesPerWrite;
    this.#callerSteps.add(account, 1);
    this.#waitingBytes += bytes;
    const start = (): void => {
      this.#waitingBytes -= bytes;
      write.start(this.#admit(account, cost));
    };
    const refuse = (reason: string): void => {
      this.#waitingBytes -= bytes;
      this.#callerSteps.add(account, -1);
      write.refuse(reason);
    };
    this.#queue.wait({ account, cost, giveUpAt, start, refuse });
  }

  /** `setsPace`: the write's wait counts as that of a light caller. */
  #admit(account: Account, cost: number, endLight?: EndLightStep, setsPace = false): AdmittedWrite {
    const { admission, clock, pace, wake } = this.#options;
    let place: WindowPlace | undefined = this.#window.take(cost, clock.monotonicMs());
    const leaveWindow = (): void => {
      if (place !== undefined) {
        this.#window.release(place);
        endLight?.();
      }
      place = undefined;
      if (this.#queue.size > 0) wake();
    };
    admission.begin();
    return {
      suspend: () => {
        admission.suspend();
        leaveWindow();
      },
      resume: () => admission.begin(),
      end: (isCommitted) => {
        if (isCommitted && place !== undefined) {
          const waitMs = this.#window.measure(place, clock.monotonicMs(), this.#queue.size > 0);
          if (setsPace) pace.waited(waitMs);
        }
        admission.end();
        this.#callerSteps.add(account, -1);
        leaveWindow();
      },
    };
  }

  /** The disk has turned out to be slow. The newest writes go first. */
  #refuseExcess(): void {
    if (this.#excess() <= 0) return;
    for (const waiting of this.#queue.steps().toReversed()) {
      const { account } = waiting.step;
      if (this.#excess() > 0 && this.#callerSteps.isHeavy(account)) this.#queue.refuse(waiting, this.#explain(account));
    }
  }

  #refuseStalled(stalledAt: number): void {
    const { clock, limits } = this.#options;
    const waitedSince = clock.monotonicMs() - limits.stallWaitMs;
    if (stalledAt > waitedSince) return;
    for (const waiting of this.#queue.steps()) {
      if (waiting.since <= waitedSince) this.#queue.refuse(waiting, this.#explain(waiting.step.account));
    }
  }

  #explain(account: Account): string {
    const { admission, isStateLagging } = this.#options;
    const isDiskFull = admission.isFull || this.#excess() >= 0;
    const waitsFor = isStateLagging() ? 'for the disk' : 'to be replicated';
    const cause = isDiskFull ? admission.reason() : `too many writes are waiting ${waitsFor}`;
    return `${cause}, and ${this.#callerSteps.describe(account, 'writes')}`;
  }
}
