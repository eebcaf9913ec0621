/**
 * Change records for watchers, for entries that do not show their own effect (`core/kv/changes.ts`). A record is
 * written in the same batch as its applied index, and kept for as long as the log has its entry. Snapshots and digests
 * exclude these records, because log lengths differ between nodes.
 *
 * Safety: a record never disappears before its entry. It is deleted only by a change that was staged after the log
 * compaction was queued, and a state batch waits for all earlier log writes to be durable.
 */
import type { Scratch } from '../../base/bytes.ts';
import { appended, emptyList } from '../../base/lists.ts';
import type { LogIndex } from '../../core/raft/types.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import { lowest } from '../binary-search.ts';
import { StorageCorruption } from '../corruption.ts';
import type { Database, DatabaseBatch } from '../database.ts';
import { indexKey, indexOfKey, RecordKind } from '../format/keys.ts';
import { decodeNumbersAndBody, encodeNumbers, putRecord } from '../format/sealing.ts';

/**
 * How far before the log start recovery looks for records left by a crash between the log batch and the state batch.
 * Scanning from index 1 would step over the tombstones of all deleted records.
 */
const leftOverEntriesMax = 20_000;

/** The indexes of the stored records in ascending order, including leftovers of compacted entries. */
export async function recoverChangeRecords(
  database: Database,
  partition: PartitionId,
  firstIndex: LogIndex,
): Promise<readonly LogIndex[]> {
  const from = Math.max(1, firstIndex - leftOverEntriesMax);
  const range = {
    from: indexKey(partition, RecordKind.keptChanges, from),
    to: indexKey(partition, RecordKind.keptChanges, Number.MAX_SAFE_INTEGER),
    keysOnly: true,
  };
  const indexes: LogIndex[] = [];
  for await (const [key] of database.scan(range)) indexes.push(indexOfKey(key));
  return indexes;
}

export class ChangeRecordStore {
  readonly #database: Database;
  readonly #partition: PartitionId;
  /** The indexes of all stored and staged records, in ascending order. */
  #indexes: LogIndex[];
  /** Staged, and not yet durable. */
  readonly #staged = new Map<LogIndex, Uint8Array>();

  constructor(database: Database, partition: PartitionId, recovered: readonly LogIndex[]) {
    this.#database = database;
    this.#partition = partition;
    this.#indexes = recovered.length === 0 ? emptyList() : [...recovered];
  }

  /** Undefined if an applied entry shows its own effect. Throws a StorageCorruption for a corrupt or lost record. */
  get(index: LogIndex): Uint8Array | undefined {
    const staged = this.#staged.get(index);
    if (staged !== undefined) return staged;
    if (!isWithin(this.#indexes, index)) return undefined;
    const key = indexKey(this.#partition, RecordKind.keptChanges, index);
    const value = this.#database.get(key);
    if (value === undefined) {
      const what = `partition ${this.#partition}: the change record of entry ${index} is missing`;
      throw new StorageCorruption(what, this.#partition);
    }
    return decodeNumbersAndBody(key, value, 0, () => `change record of entry ${index}`).body;
  }

  stage(index: LogIndex, kept: Uint8Array): void {
    this.#staged.set(index, kept);
    this.#indexes = appended(this.#indexes, index);
  }

  /** Returns the bytes added. */
  encode(index: LogIndex, kept: Uint8Array, batch: DatabaseBatch, scratch: Scratch): number {
    return putRecord(batch, encodeNumbers(scratch, this.#partition, RecordKind.keptChanges, [], { index, body: kept }));
  }

  durable(index: LogIndex): void {
    this.#staged.delete(index);
  }

  /** Deletes the records of the entries before `firstIndex`. */
  deleteBefore(firstIndex: LogIndex, batch: DatabaseBatch): void {
    if ((this.#indexes[0] ?? Infinity) >= firstIndex) return;
    const at = this.#indexes.findIndex((index) => index >= firstIndex);
    for (const index of this.#indexes.splice(0, at === -1 ? this.#indexes.length : at)) {
      this.#staged.delete(index);
      batch.delete(indexKey(this.#partition, RecordKind.keptChanges, index));
    }
  }
}

function isWithin(ascending: readonly number[], wanted: number): boolean {
  return ascending[lowest(0, ascending.length, (at) => (ascending[at] as number) >= wanted)] === wanted;
}
