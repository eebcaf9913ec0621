/** Allows one operation at a time for each partition. */
import { AssertionError, assert } from '../../base/assert.ts';
import { errorMessage } from '../../base/errors.ts';
import type { PartitionId } from '../../core/ports/ids.ts';

export class OneAtATime {
  readonly #inFlight = new Map<PartitionId, Promise<void>>();
  readonly #onStep = new Map<PartitionId, (() => void)[]>();

  has(partition: PartitionId): boolean {
    return this.#inFlight.has(partition);
  }

  /** Resolves when the operation in flight has settled, and never rejects. Undefined if there is none. */
  settled(partition: PartitionId): Promise<void> | undefined {
    return this.#inFlight.get(partition);
  }

  /** Resolves when the operation in flight, which must exist, reports progress or has settled. */
  nextStep(partition: PartitionId): Promise<void> {
    return new Promise((resolve) => this.#onStep.set(partition, [...(this.#onStep.get(partition) ?? []), resolve]));
  }

  /**
   * Runs `work`, and then `failed` if it rejects. `settled` resolves after both. The partition must be idle. A failed
   * assertion is rethrown instead.
   */
  async run<T>(
    partition: PartitionId,
    work: (onProgress: () => void) => Promise<T>,
    failed: (reason: string) => T,
  ): Promise<T> {
    assert(!this.#inFlight.has(partition), () => `partition ${partition}: another operation is in flight`);
    const { promise: settled, resolve: settle }: PromiseWithResolvers<void> = Promise.withResolvers();
    this.#inFlight.set(partition, settled);
    try {
      return await work(() => this.#stepped(partition));
    } catch (error) {
      if (error instanceof AssertionError) throw error;
      return failed(errorMessage(error));
    } finally {
      this.#inFlight.delete(partition);
      settle();
      this.#stepped(partition);
    }
  }

  #stepped(partition: PartitionId): void {
    for (const resolve of this.#onStep.get(partition) ?? []) resolve();
    this.#onStep.delete(partition);
  }
}
