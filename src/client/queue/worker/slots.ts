/**
 * A worker's slots. A job reserves one before its claim, and frees it after its last transition.
 *
 * A job whose request is overdue frees its slot early, and another job may reserve it. The first of the two that is
 * ready gets to run, and the other is put back. A reservation never keeps a job from starting: otherwise, on a slow
 * cluster, each claim would be put back in favour of the next.
 */
import { workerLimits } from './limits.ts';

export interface Slot {
  /** `reserved` while the job waits for the store, and `running` while it has a handler. */
  state: 'reserved' | 'running' | 'free';
}

export class Slots {
  readonly #concurrency: number;
  readonly #onFree: () => void;
  readonly #counts = { reserved: 0, running: 0 };
  #abandoned = 0;

  constructor(concurrency: number, onFree: () => void) {
    this.#concurrency = concurrency;
    this.#onFree = onFree;
  }

  get freeCount(): number {
    const hung = Math.max(0, this.#abandoned - workerLimits.abandonedMax);
    return Math.max(0, this.#concurrency - this.#counts.running - this.#counts.reserved - hung);
  }

  reserve(): Slot {
    this.#counts.reserved += 1;
    return { state: 'reserved' };
  }

  /** Returns false if `concurrency` handlers are running. */
  maybeStart(slot: Slot): boolean {
    if (this.#counts.running >= this.#concurrency) return false;
    this.#move(slot, 'running');
    return true;
  }

  /** The handler has ended, and the job's last transition follows. */
  finish(slot: Slot): void {
    if (slot.state === 'running') this.#move(slot, 'reserved');
  }

  /** Counts a handler that has timed out until it returns. It cannot be stopped, and holds memory meanwhile. */
  async abandon(returned: Promise<void>): Promise<void> {
    this.#abandoned += 1;
    await returned;
    this.#abandoned -= 1;
    this.#onFree();
  }

  free(slot: Slot): void {
    this.#move(slot, 'free');
    this.#onFree();
  }

  #move(slot: Slot, state: Slot['state']): void {
    if (slot.state !== 'free') this.#counts[slot.state] -= 1;
    if (state !== 'free') this.#counts[state] += 1;
    slot.state = state;
  }
}
