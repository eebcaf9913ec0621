/** One processor with an event loop and a thread pool, as in Node. Work takes virtual time, and all else waits for it. */
import type { Clock } from '../../../../../src/base/clock.ts';
import type { SimScheduler } from '../scheduler.ts';
import { SimClock } from '../sim-clock.ts';
import type { MachineOptions } from './machine.ts';

type Callback = () => void;

export const poolThreads = 8;
const callbackMs = 0.002;

export class Processor {
  /** It includes the work that the current callback has done so far. */
  readonly clock: Clock;
  readonly #scheduler: SimScheduler;
  readonly #deliver: MachineOptions['deliver'];
  /** Timers, input and immediates. A phase runs the callbacks that were pending when it began. */
  readonly #phases: readonly [Callback[], Callback[], Callback[]] = [[], [], []];
  #phase = 0;
  /** The rest of the current phase, in reverse order. */
  #due: Callback[] = [];
  #isIdle = true;
  #busyUntil = 0;
  #freeThreads = poolThreads;
  readonly #waitingForThreads: Callback[] = [];

  constructor({ scheduler, setting, deliver }: MachineOptions) {
    const timers = new SimClock(scheduler, setting, (timer) => this.#add(0, timer));
    this.#scheduler = scheduler;
    this.#deliver = deliver;
    this.clock = {
      monotonicMs: () => Math.max(scheduler.now(), this.#busyUntil) * setting.rate,
      wallMs: () => timers.wallMs() + this.busyMs() * setting.rate,
      after: (delayMs, callback) => timers.after(this.busyMs() * setting.rate + Math.max(1, delayMs), callback),
    };
  }

  /** A callback runs at once in the simulator, and the processor then stays busy for what it has spent. */
  spend(ms: number): void {
    this.#busyUntil = Math.max(this.#scheduler.now(), this.#busyUntil) + ms;
  }

  /** How long the work so far still takes. Its output leaves only then. */
  busyMs(): number {
    return Math.max(0, this.#busyUntil - this.#scheduler.now());
  }

  readonly input = (callback: Callback): void => this.#add(1, callback);

  /** Like `setImmediate`. */
  readonly schedule = (callback: Callback): void => this.#add(2, callback);

  /** Takes a pool thread for `ms`, in order of arrival. Resolves when the event loop gets to the result. */
  onThread(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const finish = (): void => {
        this.input(resolve);
        this.#freeThreads += 1;
        this.#waitingForThreads.shift()?.();
      };
      const start = (): void => {
        this.#freeThreads -= 1;
        this.#scheduler.after(ms, finish);
      };
      this.#scheduler.after(this.busyMs(), () =>
        this.#freeThreads > 0 ? start() : this.#waitingForThreads.push(start),
      );
    });
  }

  #add(phase: 0 | 1 | 2, callback: Callback): void {
    this.#phases[phase].push(callback);
    if (!this.#isIdle) return;
    this.#isIdle = false;
    this.#scheduler.after(this.busyMs(), this.#runNext);
  }

  readonly #runNext = (): void => {
    for (let tried = 0; this.#due.length === 0 && tried < this.#phases.length; tried += 1) {
      this.#phase = (this.#phase + 1) % this.#phases.length;
      this.#due = (this.#phases[this.#phase] as Callback[]).splice(0).reverse();
    }
    const callback = this.#due.pop();
    this.#isIdle = callback === undefined;
    if (callback === undefined) return;
    this.spend(callbackMs);
    this.#deliver(callback);
    // The promise callbacks that it causes spend time too, so the end is known only after them.
    this.#scheduler.maySettlePromises();
    this.#scheduler.after(0, () => this.#scheduler.after(this.busyMs(), this.#runNext));
  };
}
