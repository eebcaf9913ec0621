/** A node's quarantined replicas. Changes are durable at once, because the real file is synced on every write. */
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { ReplicaDoubt, ReplicaDoubts } from '../../../core/ports/storage.ts';

export class SimDoubts implements ReplicaDoubts {
  readonly #doubts = new Map<PartitionId, ReplicaDoubt>();

  all(): readonly ReplicaDoubt[] {
    return [...this.#doubts.values()];
  }

  put(doubt: ReplicaDoubt): void {
    this.#doubts.set(doubt.partition, doubt);
  }

  forget(partition: PartitionId): void {
    this.#doubts.delete(partition);
  }

  empty(): void {
    this.#doubts.clear();
  }
}
