/** A node's quarantined replicas. Changes are durable at once, because the real file is synced on every write. */
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { ReplicaDoubt, ReplicaDoubts } from '../../../core/ports/storage.ts';

export class SimDoubts implements ReplicaDoubts {
  readonly #records = new Map<PartitionId, ReplicaDoubt>();

  all(): readonly ReplicaDoubt[] {
    return [...this.#records.values()];
  }

  put(record: ReplicaDoubt): void {
    this.#records.set(record.partition, record);
  }

  forget(partition: PartitionId): void {
    this.#records.delete(partition);
  }

  empty(): void {
    this.#records.clear();
  }
}
