/**
 * The machine states of a node's groups, many to a record: while all groups are written to, each batch of the state changes all of them, and a record for
 * each cost as much as the values themselves.
 *
 * Safety: a batch brings the heads of all groups that it changes anything of, as they are behind its last change, and other groups' as the batch before
 * left them. So what is stored of a group is of one moment, as if its head had a record to itself.
 */
import { type Scratch, viewOf } from '../../base/bytes.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import { StorageDamage } from '../damage.ts';
import type { DatabaseBatch, DatabaseReader } from '../database.ts';
import { indexKey, nodePartition, RecordKind } from '../format/keys.ts';
import { putRecord } from '../format/sealing.ts';
import {
  decodeHeads,
  encodeHeadMark,
  encodeHeads,
  headsRowBytes,
  type StateHead,
  writeHeadsRow,
} from '../format/state-records.ts';

/** Partitions to a record. A change of only one writes the others' heads once more, less than 3 KiB of them. */
const partitionsPerRecord = 32;

export type StoredHeads = ReadonlyMap<PartitionId, StateHead>;

/** Kept as it is stored: a head is encoded while its group is at hand, and a batch looks at no group for it. */
interface HeadsRecord {
  /** In the order of their rows. */
  readonly partitions: PartitionId[];
  readonly rows: Buffer;
}

export class StateHeads {
  /** By their numbers. */
  readonly #records = new Map<number, HeadsRecord>();
  /** Numbers of the records that are to be written again. */
  readonly #changed = new Set<number>();
  /** Those that had no head before. */
  #unmarked: PartitionId[] = [];

  constructor(stored: StoredHeads) {
    for (const [partition, head] of stored) this.#write(partition, head);
  }

  /** From within the encoding of a batch, which `encode` ends. */
  set(partition: PartitionId, head: StateHead): void {
    if (this.#write(partition, head) === 'added') this.#unmarked.push(partition);
    this.#changed.add(recordNumber(partition));
  }

  /** Puts the heads that were set since the last batch. Returns the bytes put. */
  encode(batch: DatabaseBatch, scratch: Scratch): number {
    let bytes = 0;
    for (const partition of this.#unmarked) bytes += putRecord(batch, encodeHeadMark(scratch, partition));
    this.#unmarked = [];
    for (const number of this.#changed) {
      const { partitions, rows } = this.#record(number);
      bytes += putRecord(batch, encodeHeads(scratch, number, viewOf(rows, 0, partitions.length * headsRowBytes)));
    }
    this.#changed.clear();
    return bytes;
  }

  #write(partition: PartitionId, head: StateHead): 'added' | 'replaced' {
    const { partitions, rows } = this.#record(recordNumber(partition));
    const known = partitions.indexOf(partition);
    const row = known < 0 ? partitions.push(partition) - 1 : known;
    writeHeadsRow(rows, row * headsRowBytes, partition, head);
    return known < 0 ? 'added' : 'replaced';
  }

  #record(number: number): HeadsRecord {
    let record = this.#records.get(number);
    if (record === undefined) {
      record = { partitions: [], rows: Buffer.alloc(partitionsPerRecord * headsRowBytes) };
      this.#records.set(number, record);
    }
    return record;
  }
}

/**
 * Of one group; undefined while it has no state. Damage is told as that group's: the others go on, and the next batch of any of them writes all heads of the record
 * again from memory.
 */
export function readHead(state: Pick<DatabaseReader, 'get'>, partition: PartitionId): StateHead | undefined {
  const key = indexKey(nodePartition, RecordKind.heads, recordNumber(partition));
  const value = state.get(key);
  if (value === undefined) return undefined;
  try {
    return decodeHeads(key, value).get(partition);
  } catch (error) {
    if (!(error instanceof StorageDamage)) throw error;
    throw new StorageDamage(`partition ${partition}: ${error.message}`, partition, { cause: error });
  }
}

export async function readHeads(state: DatabaseReader): Promise<StoredHeads> {
  const heads = new Map<PartitionId, StateHead>();
  const range = {
    from: indexKey(nodePartition, RecordKind.heads, 0),
    to: indexKey(nodePartition, RecordKind.heads, Number.MAX_SAFE_INTEGER),
  };
  for await (const [key, value] of state.scan(range)) {
    for (const [partition, head] of decodeHeads(key, value)) heads.set(partition, head);
  }
  return heads;
}

function recordNumber(partition: PartitionId): number {
  return Math.floor(partition / partitionsPerRecord);
}
