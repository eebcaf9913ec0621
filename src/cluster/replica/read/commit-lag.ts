/**
 * Decides whether a replica is catching up, so that stale reads prefer another one. The age of its state cannot tell:
 * a quiesced or cut-off replica also has a high age, and asking its peers would only add a wait. So the lag is measured
 * against the commit indexes that the leader names in its entries and heartbeats, and only up to its last message.
 *
 * The replica takes one such index as its target, and the newest one whenever it has applied the last. That covers a
 * replay of the log and a Raft snapshot alike. Safety never depends on the result.
 */
import type { Clock } from '../../../base/clock.ts';

/** A target may be replaced just before the lag is read, so a replica that lags by less than half of this never counts. */
const lagMsMax = 2000;

export interface CommitLagOptions {
  readonly appliedIndex: () => number;
  readonly clock: Pick<Clock, 'monotonicMs'>;
}

/** All times are monotonic ms. */
export class CommitLag {
  readonly #options: CommitLagOptions;
  #term = 0;
  /** The highest index that the leader of `#term` has named, and when it last named one. */
  #commitIndex = 0;
  #heardAt = -Infinity;
  /** Infinity if there is no target. */
  #targetIndex = Infinity;
  #targetAt = -Infinity;
  /** The replica has applied all that was committed at this time. -Infinity until it has caught up since its start. */
  #caughtUpAt = -Infinity;

  constructor(options: CommitLagOptions) {
    this.#options = options;
  }

  /** Only meaningful on a replica that does not lead. */
  get isCatchingUp(): boolean {
    this.#settleTarget();
    if (this.#caughtUpAt === -Infinity) return true;
    return this.#commitIndex > this.#options.appliedIndex() && this.#heardAt - this.#caughtUpAt > lagMsMax;
  }

  /** The leader of `term` says that `index` covered all commits `ageMs` ago. */
  heard(term: number, index: number, ageMs = 0): void {
    if (term < this.#term) return;
    this.#settleTarget();
    if (term > this.#term) this.#enter(term);
    this.#heardAt = this.#options.clock.monotonicMs();
    this.#commitIndex = Math.max(this.#commitIndex, index);
    if (this.#targetIndex !== Infinity) return;
    this.#targetIndex = this.#commitIndex;
    this.#targetAt = this.#heardAt - ageMs;
  }

  /** This replica has led until now, so it lacks no commit of its term. */
  led(): void {
    this.#caughtUpAt = this.#options.clock.monotonicMs();
  }

  /** A heartbeat may name its leader's no-op before that commits, and the next leader's log may never get that long. */
  #enter(term: number): void {
    this.#term = term;
    this.#commitIndex = 0;
    this.#targetIndex = Infinity;
  }

  #settleTarget(): void {
    if (this.#targetIndex > this.#options.appliedIndex()) return;
    this.#caughtUpAt = Math.max(this.#caughtUpAt, this.#targetAt);
    this.#targetIndex = Infinity;
  }
}
