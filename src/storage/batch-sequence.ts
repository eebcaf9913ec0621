/**
 * Detects lost batches. Every batch includes a sequence record: a number that is gapless over the life of the database,
 * and the checksum of the previous record. When LevelDB replays a corrupt log file, it silently drops whole batches
 * along with their sequence records. The loss then shows at open as a gap, or as a chain that ends below the high-water
 * mark. The state database needs no mark: a lost tail leaves an older state, and the Raft log has the rest.
 *
 * Retention: the chain must cover every batch that LevelDB could still drop, which is every batch in the log files of
 * the mutable and the immutable memtable. LevelDB checks whether the memtable is full before it adds a batch, so a log
 * file holds at most `writeBufferBytes` plus one batch (memtable overhead only makes it switch sooner). A batch is at
 * most `batchBytesMax`, or one oversized write. Records are kept for the last 4 x max(writeBufferBytes, batchBytesMax)
 * bytes, which covers both files, and the sizes counted here are below the sizes in the files. At least `recordsMin`
 * records are always kept.
 */
import type { Scratch } from '../base/bytes.ts';
import type { StorageConfig } from '../config/config.ts';
import { StorageCorruption } from './corruption.ts';
import type { DatabaseBatch, DatabaseName, Databases } from './database.ts';
import type { HighWaterPosition } from './high-water.ts';
import { indexKey, nodePartition, RecordKind } from './format/keys.ts';
import { decodeSequence, encodeSequence } from './format/records.ts';

const recordsMin = 1000;
/** A large batch can make the records of many small ones obsolete at once. Their deletion is spread out. */
const deletionsPerBatchMax = 256;

export interface RecoveredSequence {
  readonly last: HighWaterPosition;
  readonly firstSequence: number;
  /** The size of each batch from `firstSequence` on. */
  readonly batchBytes: readonly number[];
}

export class BatchSequence {
  readonly #startCount: number;
  readonly #retainedBytesMin: number;
  #last: HighWaterPosition;
  #first: number;
  /** The sizes of the retained batches. The oldest is at `#head`. */
  #batchBytes: number[];
  #head = 0;
  #retainedBytes: number;

  constructor(options: {
    readonly startCount: number;
    readonly config: StorageConfig;
    readonly recovered: RecoveredSequence;
  }) {
    const { config, recovered } = options;
    this.#startCount = options.startCount;
    this.#retainedBytesMin = 4 * Math.max(config.writeBufferBytes, config.batchBytesMax);
    this.#last = recovered.last;
    this.#first = recovered.firstSequence;
    this.#batchBytes = [...recovered.batchBytes];
    this.#retainedBytes = recovered.batchBytes.reduce((sum, bytes) => sum + bytes, 0);
  }

  /** Adds the next record to `batch` and deletes obsolete ones. Returns the mark to write once it is durable. */
  append(batch: DatabaseBatch, scratch: Scratch, batchBytes: number): HighWaterPosition {
    this.#deleteOld(batch);
    const sequence = this.#last.sequence + 1;
    const record = encodeSequence(scratch, {
      sequence,
      firstSequence: this.#first,
      startCount: this.#startCount,
      batchBytes,
      previousChecksum: this.#last.checksum,
    });
    batch.put(record.key, record.value);
    this.#batchBytes.push(batchBytes);
    this.#retainedBytes += batchBytes;
    this.#last = { sequence, checksum: record.checksum };
    return this.#last;
  }

  #deleteOld(batch: DatabaseBatch): void {
    for (let deleted = 0; deleted < deletionsPerBatchMax; deleted += 1) {
      const oldestBytes = this.#batchBytes[this.#head] ?? 0;
      const kept = this.#batchBytes.length - this.#head - 1;
      if (kept < recordsMin || this.#retainedBytes - oldestBytes < this.#retainedBytesMin) break;
      batch.delete(keyOf(this.#first));
      this.#retainedBytes -= oldestBytes;
      this.#first += 1;
      this.#head += 1;
    }
    if (this.#head > this.#batchBytes.length / 2) {
      this.#batchBytes = this.#batchBytes.slice(this.#head);
      this.#head = 0;
    }
  }
}

/**
 * Verifies one database's chain, from the end backwards. It must be gapless, each record must name its predecessor's
 * checksum, it must start where the newest record says, and it must reach `mark`. Otherwise throws a StorageCorruption.
 *
 * Safety: every start verifies the whole chain, not only the part in LevelDB's log files. After a replay has dropped a
 * batch, LevelDB deletes the log file, and the next start must still find the gap.
 */
export async function recoverSequence(
  databases: Databases,
  name: DatabaseName,
  startCount: number,
  mark?: HighWaterPosition,
): Promise<RecoveredSequence> {
  const database = databases[name];
  const batch = `${name} batch`;
  const batches = `${name} batches`;
  let newest: StoredSequence | undefined;
  let oldest: StoredSequence | undefined;
  const newestFirst: number[] = [];
  for await (const [key, value] of database.scan({
    from: keyOf(0),
    to: keyOf(Number.MAX_SAFE_INTEGER),
    reverse: true,
  })) {
    const record = decodeSequence(key, value);
    if (oldest !== undefined) checkFollows(record, oldest);
    newest ??= record;
    oldest = record;
    newestFirst.push(record.batchBytes);
    checkMark(record, mark);
    // Stop here, so that the iterator does not have to skip the tombstones of older records.
    if (record.sequence <= newest.firstSequence) break;
  }
  if (mark !== undefined && (newest?.sequence ?? 0) < mark.sequence) {
    throw new StorageCorruption(`${batches} end at ${newest?.sequence ?? 0}, but ${mark.sequence} was acknowledged`);
  }
  if (newest === undefined || oldest === undefined) {
    return { last: { sequence: 0, checksum: 0 }, firstSequence: 1, batchBytes: [] };
  }
  const { firstSequence } = newest;
  if (oldest.sequence !== firstSequence) {
    throw new StorageCorruption(
      `${batches} begin at ${oldest.sequence}, but batch ${newest.sequence} expects them to begin at ${firstSequence}`,
    );
  }
  if (newest.startCount > startCount) {
    throw new StorageCorruption(
      `${batches} were written by start ${newest.startCount} of this node, but this is start ${startCount}`,
    );
  }
  return {
    last: { sequence: newest.sequence, checksum: newest.checksum },
    firstSequence,
    batchBytes: newestFirst.toReversed(),
  };

  function checkFollows(record: StoredSequence, next: StoredSequence): void {
    if (record.sequence !== next.sequence - 1) {
      throw new StorageCorruption(`${batches} ${record.sequence + 1} to ${next.sequence - 1} are missing`);
    }
    if (next.previousChecksum !== record.checksum || next.startCount < record.startCount) {
      throw new StorageCorruption(`${batch} ${next.sequence} does not follow the stored batch ${record.sequence}`);
    }
  }
}

type StoredSequence = ReturnType<typeof decodeSequence>;

function keyOf(sequence: number): Buffer {
  return indexKey(nodePartition, RecordKind.batchSequence, sequence);
}

function checkMark(record: HighWaterPosition, mark: HighWaterPosition | undefined): void {
  if (mark === undefined || mark.sequence !== record.sequence || mark.checksum === record.checksum) return;
  throw new StorageCorruption(`log batch ${record.sequence} is not the one that was acknowledged`);
}
