/** Counts the operations that reach each partition on this node. It is on the hot path, so it only adds. */
import { IntMap } from '../../base/lists.ts';
import type { PartitionCounts } from '../admin/history-buffer.ts';
import { metadataPartition } from '../map/records.ts';
import type { PartitionId } from '../../core/ports/ids.ts';

type MutablePartitionCounts = { -readonly [Name in keyof PartitionCounts]: PartitionCounts[Name] };

export class PartitionCounters {
  /** They outlive a replica, so that no count decreases. */
  readonly #counters = new IntMap<MutablePartitionCounts>();

  of(partition: PartitionId): MutablePartitionCounts {
    let counters = this.#counters.get(partition);
    if (counters === undefined) this.#counters.set(partition, (counters = { partition, reads: 0, writes: 0 }));
    return counters;
  }

  /** A copy, without the metadata group. */
  counts(): PartitionCounts[] {
    return this.#counters.values().flatMap((one) => (one.partition === metadataPartition ? [] : { ...one }));
  }
}
