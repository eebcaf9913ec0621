/** Wakes requests that wait for a partition's leader: as soon as one is known, and otherwise periodically. */
import type { Clock } from '../../base/clock.ts';
import type { PartitionId } from '../../core/ports/ids.ts';

interface Waiters {
  readonly woken: Promise<void>;
  readonly wake: () => void;
}

export class LeaderWatch {
  readonly #clock: Clock;
  readonly #paceMs: number;
  readonly #waiters = new Map<PartitionId, Waiters>();

  constructor(clock: Clock, paceMs: number) {
    this.#clock = clock;
    this.#paceMs = paceMs;
  }

  /** Resolves at the next `wake` of the partition, or within `paceMs`. A partition's waiters share one timer. */
  wait(partition: PartitionId): Promise<void> {
    const waiters = this.#waiters.get(partition) ?? this.#createWaiters(partition);
    return waiters.woken;
  }

  wake(partition: PartitionId): void {
    this.#waiters.get(partition)?.wake();
  }

  #createWaiters(partition: PartitionId): Waiters {
    const { promise: woken, resolve: release }: PromiseWithResolvers<void> = Promise.withResolvers();
    const wake = (): void => {
      cancel();
      this.#waiters.delete(partition);
      release();
    };
    const cancel = this.#clock.after(this.#paceMs, wake);
    const waiters = { woken, wake };
    this.#waiters.set(partition, waiters);
    return waiters;
  }
}
