/**
 * The wire format of snapshot records. Like the stored formats it must not change; golden bytes in
 * `test/storage/snapshot/snapshot-chunk.test.ts` pin it. Integers are big-endian.
 *
 * ```
 *  0  u8   version (1)
 *  1  u32  partition
 *  5  u32  record count
 *     each: u16 key length | u32 value length | key | value
 *     u32  CRC-32 of everything above
 * ```
 *
 * Keys are relative to their area. Each value keeps its own checksum, computed as if the record were in area 0,
 * whichever areas the two nodes use. Sender and receiver therefore both verify every record.
 */
import { crc32 } from '../../base/checksum.ts';
import { assert } from '../../base/assert.ts';
import type { Scratch } from '../../base/bytes.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import { SnapshotCorruption, StorageCorruption } from '../corruption.ts';
import { areaCounts } from '../state/area-records.ts';
import { areaKey, type Area } from '../format/keys.ts';
import type { AreaCounts } from '../format/record-family.ts';
import { checksumBytes } from '../format/sealing.ts';

const version = 1;
const headerBytes = 9;
const recordHeaderBytes = 6;

export interface ChunkRecord {
  /** The key relative to its area. */
  readonly name: Buffer;
  /** Checksummed as if it were in area 0. */
  readonly value: Buffer;
  /** The record's contribution to the machine state's counters. */
  readonly counts: AreaCounts;
}

/** Builds one chunk in reusable memory. */
export class ChunkWriter {
  readonly #partition: PartitionId;
  readonly #bytesMax: number;
  readonly #memory: Scratch;
  #chunk: Buffer;
  #records = 0;
  /** The end of the last record. */
  #end = headerBytes;

  constructor(partition: PartitionId, { bytesMax, memory }: { readonly bytesMax: number; readonly memory: Scratch }) {
    this.#partition = partition;
    this.#bytesMax = bytesMax;
    this.#memory = memory;
    this.#chunk = memory.take(Math.max(bytesMax, headerBytes + checksumBytes));
  }

  /** Whether the record fits. The first one always does. */
  hasSpace(name: Uint8Array, value: Uint8Array): boolean {
    return this.#records === 0 || this.#bytesWith(name, value) <= this.#bytesMax;
  }

  /** Copies the record. `area` is the one for which its checksum was computed. */
  add(name: Buffer, value: Buffer, area: Area): void {
    assert(this.hasSpace(name, value), 'a chunk has room for what is added to it');
    const bytes = this.#bytesWith(name, value);
    // Only the first record can exceed the buffer, so there is nothing to copy over.
    if (bytes > this.#chunk.length) this.#chunk = this.#memory.take(bytes);
    const at = this.#end + recordHeaderBytes;
    this.#chunk.writeUInt16BE(name.length, this.#end);
    this.#chunk.writeUInt32BE(value.length, this.#end + 2);
    this.#chunk.set(name, at);
    this.#chunk.set(value, at + name.length);
    this.#end = at + name.length + value.length;
    this.#records += 1;
    if (area !== 0) sealInArea0(this.#partition, this.#chunk.subarray(at, this.#end));
  }

  /** Returns a view that is valid until the memory is reused. */
  finish(): Buffer {
    const chunk = this.#chunk.subarray(0, this.#end + checksumBytes);
    chunk[0] = version;
    chunk.writeUInt32BE(this.#partition, 1);
    chunk.writeUInt32BE(this.#records, 5);
    chunk.writeUInt32BE(crc32(chunk.subarray(0, this.#end)), this.#end);
    return chunk;
  }

  #bytesWith(name: Uint8Array, value: Uint8Array): number {
    return this.#end + recordHeaderBytes + name.length + value.length + checksumBytes;
  }
}

/** Recomputes the checksum for area 0. `record` is the name followed by the value. */
function sealInArea0(partition: PartitionId, record: Buffer): void {
  const end = record.length - checksumBytes;
  record.writeUInt32BE(crc32(record.subarray(0, end), crc32(areaKey(partition, 0, noName))), end);
}

const noName = Buffer.alloc(0);

/** Verifies the chunk and returns its records in key order, as views into `chunk`. Throws a SnapshotCorruption. */
export function decodeChunk(partition: PartitionId, chunk: Buffer): readonly ChunkRecord[] {
  const end = chunk.length - checksumBytes;
  if (end < headerBytes) throw corruptChunk(partition, `is truncated: ${chunk.length} bytes`);
  if (crc32(chunk.subarray(0, end)) !== chunk.readUInt32BE(end)) throw corruptChunk(partition, 'is corrupt');
  if (chunk[0] !== version) throw corruptChunk(partition, `has version ${chunk[0]}, but this node supports ${version}`);
  const found = chunk.readUInt32BE(1);
  if (found !== partition) throw corruptChunk(partition, `belongs to partition ${found}`);
  const records: ChunkRecord[] = [];
  let at = headerBytes;
  for (let left = chunk.readUInt32BE(5); left > 0; left -= 1) {
    if (at + recordHeaderBytes > end) throw corruptChunk(partition, 'ends within a record');
    const keyAt = at + recordHeaderBytes;
    const valueAt = keyAt + chunk.readUInt16BE(at);
    const next = valueAt + chunk.readUInt32BE(at + 2);
    if (next > end) throw corruptChunk(partition, 'ends within a record');
    const record = verified(partition, chunk.subarray(keyAt, valueAt), chunk.subarray(valueAt, next));
    const previous = records.at(-1);
    if (previous !== undefined && previous.name.compare(record.name) >= 0) {
      throw corruptChunk(partition, 'has keys out of order');
    }
    records.push(record);
    at = next;
  }
  if (at !== end) throw corruptChunk(partition, 'has bytes after its records');
  return records;
}

function verified(partition: PartitionId, name: Buffer, value: Buffer): ChunkRecord {
  try {
    return { name, value, counts: areaCounts(areaKey(partition, 0, name), value) };
  } catch (error) {
    if (!(error instanceof StorageCorruption)) throw error;
    throw new SnapshotCorruption(`a snapshot chunk contains an invalid record: ${error.message}`, { cause: error });
  }
}

function corruptChunk(partition: PartitionId, problem: string): SnapshotCorruption {
  return new SnapshotCorruption(`partition ${partition}: a snapshot chunk ${problem}`);
}
