/**
 * Slows the writes that add to a backlog, so that the work on it outruns them: a split's copy, or a follower's catch-up.
 * They wait in order for an allowance, which that work grants as it proceeds. None is refused, and none waits for more
 * than half of its time.
 */
import type { Clock } from '../../../base/clock.ts';

export interface PacedWrite {
  readonly body: Buffer;
  readonly deadlineAt: number;
  readonly proceed: () => void;
}

export interface WriteMeterOptions {
  readonly clock: Pick<Clock, 'monotonicMs' | 'after'>;
  /** What a write adds to the backlog, in the unit of the allowance. A write that costs nothing never waits. */
  readonly costOf: (body: Buffer) => number;
  readonly onAllowance?: (isOn: boolean) => void;
}

interface MeteredWrite {
  readonly cost: number;
  readonly proceed: () => void;
  readonly cancelTimer: () => void;
}

const waitMsMax = 2000;

export class WriteMeter {
  readonly #options: WriteMeterOptions;
  /** In order of arrival. */
  readonly #waiting = new Set<MeteredWrite>();
  /** A write passes while it is positive, so a large one leaves a debt. */
  #allowance = Infinity;

  constructor(options: WriteMeterOptions) {
    this.#options = options;
  }

  get isOn(): boolean {
    return this.#allowance !== Infinity;
  }

  /** Admits writes of this much more cost, and holds the rest. A debt carries over, but an unused allowance does not. */
  allow(cost: number): void {
    this.setAllowance(Math.min(0, this.#allowance) + cost);
  }

  /** Like `allow`, for a caller that measures the backlog itself, and so has counted the debt. */
  setAllowance(cost: number): void {
    this.#allowance = cost;
    this.#options.onAllowance?.(this.isOn);
    for (const write of this.#waiting) {
      if (this.#allowance <= 0) break;
      this.#release(write);
    }
  }

  turnOff(): void {
    this.setAllowance(Infinity);
  }

  /** Returns whether the write has to wait. If so, its `proceed` is called later. */
  holds({ body, deadlineAt, proceed }: PacedWrite): boolean {
    if (!this.isOn) return false;
    const { clock, costOf } = this.#options;
    const cost = costOf(body);
    if (cost === 0 || this.#allowance > 0) {
      this.#allowance -= cost;
      return false;
    }
    const waitMs = Math.max(0, Math.min(waitMsMax, (deadlineAt - clock.monotonicMs()) / 2));
    const write: MeteredWrite = { cost, proceed, cancelTimer: clock.after(waitMs, () => this.#release(write)) };
    this.#waiting.add(write);
    return true;
  }

  /** For a write that must not wait. Later writes wait in its place. */
  charge(body: Buffer): void {
    if (this.isOn) this.#allowance -= this.#options.costOf(body);
  }

  #release(write: MeteredWrite): void {
    this.#allowance -= write.cost;
    this.#waiting.delete(write);
    write.cancelTimer();
    write.proceed();
  }
}
