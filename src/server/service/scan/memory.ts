/** Counts a scan's read-ahead against the node's memory budget. */
import type { KvOutcome } from '../../../cluster/routing/requests.ts';
import type { KeyValue } from '../../../core/kv/types.ts';
import type { RequestMemory } from '../memory-budget.ts';

/** Reserves the peak of the bytes that were read and not yet consumed, up to the scan's own limit on them. */
export class ScanMemory {
  readonly #memory: RequestMemory;
  readonly #bytesMax: number;
  #bufferedBytes = 0;
  #reservedBytes = 0;

  constructor(memory: RequestMemory, bytesMax: number) {
    this.#memory = memory;
    this.#bytesMax = bytesMax;
  }

  /** Returns `outcome`, or a refusal if its values do not fit. */
  admit(outcome: KvOutcome): KvOutcome {
    if (outcome.type !== 'values') return outcome;
    this.#bufferedBytes += bytesOf(outcome.page.values);
    const growth = Math.min(this.#bufferedBytes, this.#bytesMax) - this.#reservedBytes;
    if (growth <= 0) return outcome;
    if (!this.#memory.maybeReserve(growth)) {
      const { detail } = this.#memory.refusal;
      return { type: 'overloaded', partition: outcome.origin.partition, detail, retryAfterMs: 0 };
    }
    this.#reservedBytes += growth;
    return outcome;
  }

  /** Everything that was read has been dropped. */
  release(): void {
    this.#memory.maybeReserve(-this.#reservedBytes);
    this.#bufferedBytes = 0;
    this.#reservedBytes = 0;
  }

  consumed(items: readonly KeyValue[]): void {
    this.#bufferedBytes -= bytesOf(items);
  }
}

function bytesOf(items: readonly KeyValue[]): number {
  return items.reduce((bytes, { key, record }) => bytes + key.length + record.value.length, 0);
}
