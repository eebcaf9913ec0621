/**
 * Applied-index barriers, which capture a group's state at exactly one index. The state queue ends a batch right after
 * the change with that index. The database snapshot is opened once that batch is durable and before the next one
 * starts, so it contains no later change.
 */
import { assert } from '../../base/assert.ts';
import type { LogIndex } from '../../core/raft/types.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { StateReading, StateBarrier } from '../../core/ports/storage.ts';
import { StorageCorruption } from '../corruption.ts';

/** A group's state, including its queued changes. */
export interface BarrierTarget {
  readonly appliedIndex: number;
  durableAppliedIndex(): LogIndex;
  /** The ordinal of the newest change, until it is durable. */
  readonly pendingOrdinal: number | undefined;
}

interface Barrier {
  readonly index: LogIndex;
  /** The ordinal of the change with that index. Undefined until it is staged. */
  ordinal: number | undefined;
  readonly resolve: (reading: StateReading | undefined) => void;
  readonly reject: (error: unknown) => void;
}

export class StateBarriers {
  readonly #open: (partition: PartitionId) => StateReading;
  readonly #barriers = new Map<PartitionId, Barrier>();

  constructor(open: (partition: PartitionId) => StateReading) {
    this.#open = open;
  }

  /** Returns undefined if the state is already past the index. */
  set(partition: PartitionId, index: LogIndex, state: BarrierTarget): StateBarrier | undefined {
    assert(!this.#barriers.has(partition), () => `partition ${partition}: one barrier at a time`);
    const { appliedIndex, pendingOrdinal } = state;
    if (appliedIndex > index) return undefined;
    const isAtIndex = appliedIndex === index;
    const isDurable = state.durableAppliedIndex() === index;
    // A snapshot at this index is being installed. Barriers do not wait for installs.
    if (isAtIndex && !isDurable && pendingOrdinal === undefined) return undefined;
    const { promise, ...settle } = Promise.withResolvers<Awaited<StateBarrier['reached']>>();
    const barrier: Barrier = { index, ordinal: isAtIndex ? pendingOrdinal : undefined, ...settle };
    if (isAtIndex && isDurable) this.#fire(partition, barrier);
    else this.#barriers.set(partition, barrier);
    return {
      reached: promise,
      cancel: () => {
        if (this.#barriers.get(partition) === barrier) this.release(partition);
      },
    };
  }

  /** Call for each staged change. */
  staged(partition: PartitionId, appliedIndex: number, ordinal: number): void {
    if (this.#barriers.size === 0) return;
    const barrier = this.#barriers.get(partition);
    if (barrier?.index === appliedIndex) barrier.ordinal = ordinal;
  }

  /** Resolves the barrier without a reader, as when the state is replaced or the replica is deleted. */
  release(partition: PartitionId): void {
    const barrier = this.#barriers.get(partition);
    if (barrier === undefined) return;
    this.#barriers.delete(partition);
    barrier.resolve(undefined);
  }

  /** The next batch may take only ordinals below this. */
  ordinalEnd(): number {
    let end = Infinity;
    for (const { ordinal } of this.#barriers.values()) if (ordinal !== undefined) end = Math.min(end, ordinal + 1);
    return end;
  }

  /** Call when everything through `ordinal` is durable and nothing later has been written. */
  durable(ordinal: number): void {
    for (const [partition, barrier] of this.#barriers) {
      if (barrier.ordinal === undefined || barrier.ordinal > ordinal) continue;
      this.#barriers.delete(partition);
      this.#fire(partition, barrier);
    }
  }

  failed(error: unknown): void {
    const barriers = [...this.#barriers.values()];
    this.#barriers.clear();
    for (const barrier of barriers) barrier.reject(error);
  }

  #fire(partition: PartitionId, barrier: Barrier): void {
    let reading: StateReading;
    try {
      reading = this.#open(partition);
    } catch (error) {
      barrier.reject(error);
      return;
    }
    const { appliedIndex } = reading.machineState;
    if (appliedIndex === barrier.index) return barrier.resolve(reading);
    reading.close();
    const found = `the stored state is at index ${appliedIndex}, but the last write was at index ${barrier.index}`;
    barrier.reject(new StorageCorruption(`partition ${partition}: ${found}`, partition));
  }
}
