/**
 * Finds the tables that hold many deleted records, and compacts them. LevelDB starts a compaction only when a level
 * has grown, and tombstones are too small for that, so it can keep deleted data indefinitely.
 *
 * The manifest names the first and last key of each table. These keys are a sample of the stored bytes, and a lookup
 * tells whether one has been deleted. The estimate needs no bookkeeping, holds with compression, and passes over the
 * ranges that have been compacted already.
 */
import type { PartitionId } from '../../core/ports/ids.ts';
import { afterAllKeys, groupKey, nodePartition, partitionOfKey, RecordKind } from '../format/keys.ts';
import type { ReclaimScope, ReclaimSteps } from '../reclaim-schedule.ts';
import type { LevelDatabase } from './level-database.ts';
import type { LiveTable } from './manifest.ts';

interface TableSample {
  readonly key: Buffer;
  readonly table: number;
  /** The stored bytes that it stands for. */
  readonly bytes: number;
}

/** A range of one partition that is compacted in one step. */
interface SampledRange {
  readonly from: Buffer;
  readonly to: Buffer;
  readonly samples: readonly TableSample[];
}

const samplesPerStep = 32;
/** A compaction then copies at most four bytes for each that it frees. A split leaves a half. */
const deadShareMin = 1 / 5;
const deadBytesMin = 256 * 1024;
/** Smaller amounts are worth neither a search after a start nor an early compaction of level 0. */
export const examinedBytesMin = 4 * 1024 * 1024;
/** While an iterator keeps the inputs of compactions, each further one takes space instead of freeing it. */
const obsoleteTablesMax = 16;

export async function* compactDeadTables(
  database: LevelDatabase,
  scope: ReclaimScope,
  tableBytesMax: number,
): ReclaimSteps {
  // A compaction keeps the records that a snapshot can see. Snapshots from now on do not see the deleted ones.
  yield* awaitSnapshots(database);
  await divideFlushedTables(database, tableBytesMax);
  yield 'worked';
  for (const { from, to, samples } of sampledRanges(database.tables(), scope, tableBytesMax)) {
    const dead: TableSample[] = [];
    for (const sample of samples) if (await database.seemsDeleted(sample.key)) dead.push(sample);
    const bytesMin = Math.max(deadBytesMin, deadShareMin * totalBytes(samples));
    if (totalBytes(dead) >= bytesMin) {
      yield* deleteObsolete(database, obsoleteTablesMax);
      await database.compactRange(from, to);
      // The deepest tables stay if they hold the tombstones too, as after a compaction under a snapshot.
      const left = dead.filter(({ table }) => database.tables().has(table));
      if (totalBytes(left) >= bytesMin) await database.rewriteRange(from, to);
    }
    yield 'worked';
  }
  yield* deleteObsolete(database, 0);
}

export function totalBytes(items: Iterable<{ readonly bytes: number }>): number {
  let total = 0;
  for (const { bytes } of items) total += bytes;
  return total;
}

/**
 * A flushed memtable is one large table that spans all partitions, so its ends are no sample of it. Each includes the
 * node's own records, so a compaction of those cuts them all into ordinary tables.
 */
async function divideFlushedTables(database: LevelDatabase, tableBytesMax: number): Promise<void> {
  await database.flush();
  const from = startOf(nodePartition);
  const flushed = [...database.tables().values()].filter(
    ({ level, bytes, largest }) => (level === 0 || bytes > 2 * tableBytesMax) && largest.compare(from) >= 0,
  );
  if (totalBytes(flushed) >= examinedBytesMin) await database.rewriteRange(from, afterAllKeys);
}

/** Waits until the snapshots that are open now have closed. */
async function* awaitSnapshots(database: LevelDatabase): ReclaimSteps {
  const earlier = [...database.openSnapshots];
  while (earlier.some((snapshot) => database.openSnapshots.has(snapshot))) yield 'blocked';
}

/** Waits until iterators keep no more than `keptMax` compacted tables. */
async function* deleteObsolete(database: LevelDatabase, keptMax: number): ReclaimSteps {
  while (database.obsoleteTables() > keptMax) {
    // Each attempt flushes the memtable, and the long-lived iterators are those of snapshots.
    yield* awaitSnapshots(database);
    await database.deleteObsolete();
    yield 'blocked';
  }
}

function* sampledRanges(
  tables: ReadonlyMap<number, LiveTable>,
  scope: ReclaimScope,
  tableBytesMax: number,
): Generator<SampledRange> {
  const byPartition = new Map<PartitionId, TableSample[]>();
  for (const { number, bytes, smallest, largest } of tables.values()) {
    for (const key of [smallest, largest]) {
      const partition = partitionOfKey(key);
      if (partition === nodePartition || !(scope.has('all') || scope.has(partition))) continue;
      byPartition.getOrInsert(partition, []).push({ key, table: number, bytes: Math.min(bytes, tableBytesMax) / 2 });
    }
  }
  for (const [partition, samples] of byPartition) {
    samples.sort((one, other) => one.key.compare(other.key));
    // The steps are of equal size, because a short last one would be a poor sample.
    const size = Math.ceil(samples.length / Math.ceil(samples.length / samplesPerStep));
    let from = startOf(partition);
    for (let at = 0; at < samples.length; at += size) {
      const to = samples[at + size]?.key ?? startOf((partition + 1) as PartitionId);
      yield { from, to, samples: samples.slice(at, at + size) };
      from = to;
    }
  }
}

function startOf(partition: PartitionId): Buffer {
  return groupKey(partition, RecordKind.dead);
}
