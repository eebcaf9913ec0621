/**
 * A worker's slots. A job reserves one before its claim. When its handler ends, the next job may reserve the slot, so
 * that the one's last transition and the other's claim share a request. The next handler starts only once that
 * transition is acknowledged. Otherwise a job that crashes the process would make the finished one run again.
 *
 * A job whose request is overdue frees its slot early, and another job may reserve it. The first of the two that is
 * ready gets to run, and the other is put back. A reservation never keeps a job from starting: otherwise, on a slow
 * cluster, each claim would be put back in favour of the next.
 */
import { workerLimits } from './limits.ts';

export interface WorkerSlot {
  /** A job is `reserved` until its handler starts, and `ending` from its return to the job's last transition. */
  state: 'reserved' | 'running' | 'ending' | 'free';
}

export class WorkerSlots {
  readonly #concurrency: number;
  readonly #onFree: () => void;
  readonly #counts = { reserved: 0, running: 0, ending: 0 };
  /** The jobs that wait for another's ending, in order of arrival. */
  readonly #waiting: (() => void)[] = [];
  #abandoned = 0;

  constructor(concurrency: number, onFree: () => void) {
    this.#concurrency = concurrency;
    this.#onFree = onFree;
  }

  get freeCount(): number {
    const hung = Math.max(0, this.#abandoned - workerLimits.abandonedMax);
    return Math.max(0, this.#concurrency - this.#counts.running - this.#counts.reserved - hung);
  }

  reserve(): WorkerSlot {
    this.#counts.reserved += 1;
    return { state: 'reserved' };
  }

  /** True if a handler could start, were it not for the endings that are in flight. */
  isWaitingForEnding(): boolean {
    const { running, ending } = this.#counts;
    return running < this.#concurrency && running + ending >= this.#concurrency;
  }

  /** Resolves when `isWaitingForEnding` may have changed. */
  changed(): Promise<void> {
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  /** Returns false if no slot is left for the handler. */
  maybeStart(slot: WorkerSlot): boolean {
    if (this.#counts.running + this.#counts.ending >= this.#concurrency) return false;
    this.#move(slot, 'running');
    return true;
  }

  /** The handler has ended. Call it before sending the last transition, so that the next claim is sent with that. */
  finish(slot: WorkerSlot): void {
    this.#move(slot, 'ending');
    this.#onFree();
  }

  /** Counts a handler that has outlasted its attempt until it returns. It cannot be stopped, and holds memory. */
  async abandon(returned: Promise<void>): Promise<void> {
    this.#abandoned += 1;
    await returned;
    this.#abandoned -= 1;
    this.#onFree();
  }

  free(slot: WorkerSlot): void {
    this.#move(slot, 'free');
    for (const wake of this.#waiting.splice(0)) wake();
    this.#onFree();
  }

  #move(slot: WorkerSlot, state: WorkerSlot['state']): void {
    if (slot.state !== 'free') this.#counts[slot.state] -= 1;
    if (state !== 'free') this.#counts[state] += 1;
    slot.state = state;
  }
}
