/**
 * The state headers of a node's groups, packed many to a record. When all groups are active, every state batch changes
 * every header, and a record for each would cost as much as the values.
 *
 * Safety: a batch writes the header of every group that it modifies, as of that group's last change in the batch. Other
 * headers in the record keep the value of the previous batch. Each stored header therefore matches its group's stored
 * records.
 */
import type { Scratch } from '../../base/bytes.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import { StorageCorruption } from '../corruption.ts';
import type { DatabaseBatch, DatabaseReader } from '../database.ts';
import { indexKey, nodePartition, RecordKind } from '../format/keys.ts';
import { putRecord } from '../format/sealing.ts';
import {
  decodeStateHeaders,
  encodeStateMarker,
  encodeStateHeaders,
  headerRowBytes,
  type StateHeader,
  writeHeaderRow,
} from '../format/state-records.ts';

/** A change to one partition also rewrites the other headers of its record, less than 3 KiB. */
const partitionsPerRecord = 32;

export type StoredStateHeaders = ReadonlyMap<PartitionId, StateHeader>;

/** Kept in encoded form, so that writing a record does not have to visit its groups. */
interface HeaderRecord {
  /** In row order. */
  readonly partitions: PartitionId[];
  readonly rows: Buffer;
}

export class StateHeaders {
  /** By record number. */
  readonly #records = new Map<number, HeaderRecord>();
  /** The numbers of the records to rewrite in the current batch. */
  readonly #changed = new Set<number>();
  /** Partitions that got their first header in the current batch, and so need a marker. */
  #unmarked: PartitionId[] = [];

  constructor(stored: StoredStateHeaders) {
    for (const [partition, header] of stored) this.#write(partition, header);
  }

  /** Call while a batch is being encoded, before `encode`. */
  set(partition: PartitionId, header: StateHeader): void {
    if (this.#write(partition, header) === 'added') this.#unmarked.push(partition);
    this.#changed.add(recordNumber(partition));
  }

  /** Adds the headers that were set since the last batch. Returns the bytes added. */
  encode(batch: DatabaseBatch, scratch: Scratch): number {
    let bytes = 0;
    for (const partition of this.#unmarked) bytes += putRecord(batch, encodeStateMarker(scratch, partition));
    this.#unmarked = [];
    for (const number of this.#changed) {
      const { partitions, rows } = this.#record(number);
      bytes += putRecord(
        batch,
        encodeStateHeaders(scratch, number, rows.subarray(0, partitions.length * headerRowBytes)),
      );
    }
    this.#changed.clear();
    return bytes;
  }

  #write(partition: PartitionId, header: StateHeader): 'added' | 'replaced' {
    const { partitions, rows } = this.#record(recordNumber(partition));
    const known = partitions.indexOf(partition);
    const row = known < 0 ? partitions.push(partition) - 1 : known;
    writeHeaderRow(rows, row * headerRowBytes, partition, header);
    return known < 0 ? 'added' : 'replaced';
  }

  #record(number: number): HeaderRecord {
    let record = this.#records.get(number);
    if (record === undefined) {
      record = { partitions: [], rows: Buffer.alloc(partitionsPerRecord * headerRowBytes) };
      this.#records.set(number, record);
    }
    return record;
  }
}

/**
 * Undefined if the group has no state yet. Corruption is attributed to this group alone. The others can continue,
 * because their next batch rewrites the whole record from memory.
 */
export function readStateHeader(state: Pick<DatabaseReader, 'get'>, partition: PartitionId): StateHeader | undefined {
  const key = indexKey(nodePartition, RecordKind.stateHeaders, recordNumber(partition));
  const value = state.get(key);
  if (value === undefined) return undefined;
  try {
    return decodeStateHeaders(key, value).get(partition);
  } catch (error) {
    if (!(error instanceof StorageCorruption)) throw error;
    throw new StorageCorruption(`partition ${partition}: ${error.message}`, partition, { cause: error });
  }
}

export async function readStateHeaders(state: DatabaseReader): Promise<StoredStateHeaders> {
  const stateHeaders = new Map<PartitionId, StateHeader>();
  const range = {
    from: indexKey(nodePartition, RecordKind.stateHeaders, 0),
    to: indexKey(nodePartition, RecordKind.stateHeaders, Number.MAX_SAFE_INTEGER),
  };
  for await (const [key, value] of state.scan(range)) {
    for (const [partition, header] of decodeStateHeaders(key, value)) stateHeaders.set(partition, header);
  }
  return stateHeaders;
}

function recordNumber(partition: PartitionId): number {
  return Math.floor(partition / partitionsPerRecord);
}
