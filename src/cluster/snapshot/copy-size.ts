/**
 * Estimates the disk space that a copy of a replica takes on another node.
 *
 * The size of its keys and values would be far too high for data that compresses well, so a replica that had fitted on
 * a disk would be refused by an equal one. The size of the sender's tables would be too high after many overwrites,
 * until they are compacted. The estimate is the lower of the two. It can be too low, because it omits leases and retry
 * records, so the receiver also watches its real free space.
 */
import type { StorageConfig } from '../../config/config.ts';
import type { MachineState } from '../../core/kv/types.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { Storage } from '../../core/ports/storage.ts';

export type StateTotals = Pick<MachineState, 'keys' | 'bytes'>;

/** What a replica's state takes on the disk of its own node. */
export interface DiskSize {
  readonly bytes: number;
  readonly isCompressed: boolean;
}

export interface DiskSizePorts {
  readonly storage: Pick<Storage, 'tableBytes'>;
  readonly config: Pick<StorageConfig, 'compression' | 'writeBufferBytes'>;
  /** All replicas of the node. */
  readonly totals: ReadonlyMap<PartitionId, StateTotals>;
}

/** What storage adds to a key and its value, with the entries of its indexes. */
const storedRowBytes = 64;

/** The size of a state in storage, without compression. */
export function plainBytesOf({ keys, bytes }: StateTotals): number {
  return bytes + keys * storedRowBytes;
}

/** `size` is undefined if the state could not be measured. */
export function copyBytesOf(totals: StateTotals, size: DiskSize | undefined, receiverCompresses: boolean): number {
  const isComparable = size !== undefined && (receiverCompresses || !size.isCompressed);
  return Math.min(plainBytesOf(totals), isComparable ? size.bytes : Infinity);
}

/**
 * The space that a copy needs beside its own size. When a memtable is flushed, its records are on the disk twice: in
 * LevelDB's log and in the new table.
 */
export function flushBytesOf(copyBytes: number, memtableBytes: number): number {
  return Math.min(copyBytes, memtableBytes);
}

/**
 * The most extra space that a compaction takes, because it keeps its inputs until its outputs are verified. Those are
 * four flushed memtables and the tables below them, or up to 25 tables of the deeper levels. With the default settings,
 * the measured peak of a flush and a compaction together is 124 MiB, and this allows 144.
 */
export function compactionBytesOf(flushedTableBytes: number, tableBytes: number): number {
  return Math.max(5 * flushedTableBytes, 25 * tableBytes);
}

/**
 * The most extra space that compactions take on a node with too little data to reach `compactionBytesOf`. That is more
 * than the data itself: one flush can start compactions into level 1 and on into level 2, which rewrite the same records.
 * LevelDB runs them without a pause, while a busy event loop is still verifying the inputs of the first.
 */
export function rewrittenBytesOf(storedBytes: number): number {
  return 2 * storedBytes;
}

/**
 * Measures some of a node's replicas. The newest records are in no table yet, so each replica counts its share of one
 * memtable too. A replica whose tables cannot be measured is omitted.
 */
export async function measureReplicas(
  { storage, config, totals }: DiskSizePorts,
  partitions: Iterable<PartitionId> = totals.keys(),
): Promise<ReadonlyMap<PartitionId, DiskSize>> {
  const nodeBytes = [...totals.values()].reduce((sum, one) => sum + plainBytesOf(one), 0);
  const unflushedShare = Math.min(1, config.writeBufferBytes / nodeBytes);
  const sizes = new Map<PartitionId, DiskSize>();
  const measure = async (partition: PartitionId): Promise<void> => {
    const plainBytes = plainBytesOf(totals.get(partition) ?? { keys: 0, bytes: 0 });
    const tableBytes = await storage.tableBytes(partition).catch(() => undefined);
    if (tableBytes === undefined) return;
    // Once most records are in tables, the rest can be expected to compress as well as those.
    const isExtrapolated = config.compression && unflushedShare <= 1 / 2;
    const flushedBytes = isExtrapolated ? tableBytes / (1 - unflushedShare) : tableBytes + unflushedShare * plainBytes;
    const bytes = Math.ceil(Math.min(plainBytes, flushedBytes));
    sizes.set(partition, { bytes, isCompressed: config.compression });
  };
  await Promise.all([...partitions].map(measure));
  return sizes;
}
