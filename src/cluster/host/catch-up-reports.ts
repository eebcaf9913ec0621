/** Tells the operator what lagging followers cost the partitions that this node leads. */
import type { Clock } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';

interface Delay {
  /** Monotonic ms. */
  readonly at: number;
  readonly loggedAt: number;
}

/** A partition counts as delaying for this long after a write had to wait. */
const recentMs = 5000;
const logIntervalMs = 60_000;

export class CatchUpReports {
  delayedWrites = 0;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #logger: Logger;
  /** The latest of each partition. */
  readonly #delays = new Map<PartitionId, Delay>();
  #outrunLoggedAt = -Infinity;

  constructor(clock: Pick<Clock, 'monotonicMs'>, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
  }

  get delayingPartitions(): number {
    const nowMs = this.#clock.monotonicMs();
    return [...this.#delays.values()].filter(({ at }) => nowMs - at < recentMs).length;
  }

  delayed(partition: PartitionId, follower: NodeId | undefined): void {
    const at = this.#clock.monotonicMs();
    let loggedAt = this.#delays.get(partition)?.loggedAt ?? -Infinity;
    if (at - loggedAt >= logIntervalMs) {
      loggedAt = at;
      this.#logger.warn({ partition, follower }, 'delaying writes so that a replica can catch up');
    }
    this.delayedWrites += 1;
    this.#delays.set(partition, { at, loggedAt });
  }

  outrun(partition: PartitionId, follower: NodeId | undefined, lagBytes: number): void {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#outrunLoggedAt < logIntervalMs) return;
    this.#outrunLoggedAt = nowMs;
    this.#logger.warn(
      { partition, follower, lagBytes },
      "a replica lags by more log than this node can hold: check the replica's link and disk, and this node's free space",
    );
  }
}
