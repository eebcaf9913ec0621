/**
 * The space of a simulated disk. The keys and values of the log and the state use it up. Unlike in LevelDB, a record is
 * compressed at once, and returns its space as soon as it is deleted or overwritten.
 */
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import type { DatabaseName } from '../../../../src/storage/database.ts';
import { bytesOf, type DiskRecords } from './disk-records.ts';

/** The free space of a disk without a capacity. */
const plentyBytes = 2 ** 40;

export class DiskUsage {
  capacityBytes = Infinity;
  /** Another program on the disk leaves at most this much free. It gives way to the node, so no write fails for it. */
  leftBytesMax = Infinity;
  readonly #records: Readonly<Record<DatabaseName, DiskRecords>>;
  readonly #compressedShare: number;

  constructor(records: Readonly<Record<DatabaseName, DiskRecords>>, compressedShare: number) {
    this.#records = records;
    this.#compressedShare = compressedShare;
  }

  /** The space that records of this size take. The log is never compressed. */
  spaceFor(database: DatabaseName, bytes: number): number {
    return database === 'log' ? bytes : Math.ceil(bytes * this.#compressedShare);
  }

  storedBytes(): number {
    return this.spaceFor('log', this.#records.log.bytes()) + this.spaceFor('state', this.#records.state.bytes());
  }

  /** The space of one partition's log and state. It reads every key. */
  storedBytesOf(partition: PartitionId): number {
    const spaceIn = (records: DiskRecords): number => {
      const keys = records.sortedKeys().filter((key) => partitionOfRecord(key) === partition);
      const bytes = keys.reduce((sum, key) => sum + bytesOf(key, records.get(key)), 0);
      return this.spaceFor(records.name, bytes);
    };
    return spaceIn(this.#records.log) + spaceIn(this.#records.state);
  }

  freeBytes(): number {
    return Math.max(0, Math.min(this.capacityBytes - this.storedBytes(), this.leftBytesMax, plentyBytes));
  }

  /** Undefined for a disk without a capacity. */
  totalBytes(): number | undefined {
    return this.capacityBytes === Infinity ? undefined : this.capacityBytes;
  }

  /** A batch needs space for all its records, because it is written before the ones that it replaces are removed. */
  fits(database: DatabaseName, batchBytes: number): boolean {
    return this.storedBytes() + this.spaceFor(database, batchBytes) <= this.capacityBytes;
  }
}

export function partitionOfRecord(key: string): PartitionId {
  return Buffer.from(key, 'latin1').readUInt32BE(0) as PartitionId;
}
