/** A node's quarantined replicas. Changes are durable at once, because the real file is synced on every write. */
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import type { QuarantineRecord, QuarantineStore } from '../../../../src/core/ports/storage.ts';

export class SimQuarantineStore implements QuarantineStore {
  readonly #records = new Map<PartitionId, QuarantineRecord>();

  all(): readonly QuarantineRecord[] {
    return [...this.#records.values()];
  }

  put(record: QuarantineRecord): void {
    this.#records.set(record.partition, record);
  }

  forget(partition: PartitionId): void {
    this.#records.delete(partition);
  }

  empty(): void {
    this.#records.clear();
  }
}
