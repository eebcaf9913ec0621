/**
 * The envelope of every stored value: a version byte, big-endian fields, and a CRC-32 of the key, version and fields.
 * The checksum detects a flipped bit, and also a record that appears under another key or group. It comes last so that
 * the bytes it covers are contiguous and take one `crc32` call.
 */
import { crc32 } from '../../base/checksum.ts';
import { readU32, readU64, type Scratch, writeU32, writeU64 } from '../../base/bytes.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { TimePosition } from '../../core/ports/storage.ts';
import { StorageCorruption } from '../corruption.ts';
import type { DatabaseBatch, SealedBytes } from '../database.ts';
import {
  indexKeyBytes,
  keyPrefixBytes,
  nodePartition,
  partitionOfKey,
  writeKeyPrefix,
  type RecordKind,
} from './keys.ts';

/** The version of every record that does not declare its own. */
export const version = 1;
export const checksumBytes = 4;

/** Views into scratch memory, valid until the next record is encoded there. */
export class EncodedRecord implements SealedBytes {
  readonly #bytes: Buffer;
  readonly content: Buffer;
  readonly keyBytes: number;
  readonly checksum: number;

  /** Computes the checksum of the bytes before `end`, and writes it at `end`. */
  constructor(bytes: Buffer, keyBytes: number, end: number) {
    this.#bytes = bytes;
    this.content = bytes.subarray(0, end);
    this.keyBytes = keyBytes;
    this.checksum = crc32(this.content);
    writeU32(bytes, this.checksum, end);
  }

  get key(): Buffer {
    return this.#bytes.subarray(0, this.keyBytes);
  }

  get value(): Buffer {
    return this.#bytes.subarray(this.keyBytes, this.content.length + checksumBytes);
  }
}

export interface NumbersOptions {
  /** The key suffix, for kinds of which a group has several records. */
  readonly index?: number;
  /** Default: 1. */
  readonly recordVersion?: number;
  /** Bytes after the numbers. */
  readonly body?: Uint8Array;
}

/** Encodes a record whose fields are u64 numbers, as most are. */
export function encodeNumbers(
  scratch: Scratch,
  partition: PartitionId,
  kind: RecordKind,
  fields: readonly number[],
  { index, recordVersion = version, body = noBody }: NumbersOptions = {},
): EncodedRecord {
  const keyBytes = index === undefined ? keyPrefixBytes : indexKeyBytes;
  const end = keyBytes + 1 + 8 * fields.length + body.length;
  const bytes = scratch.take(end + checksumBytes);
  writeKeyPrefix(bytes, partition, kind);
  if (index !== undefined) writeU64(bytes, index, keyPrefixBytes);
  bytes[keyBytes] = recordVersion;
  const from = keyBytes + 1;
  for (let field = 0; field < fields.length; field += 1) writeU64(bytes, fields[field] as number, from + 8 * field);
  bytes.set(body, from + 8 * fields.length);
  return seal(bytes, keyBytes, end);
}

const noBody = new Uint8Array(0);

export function decodeNumbers(
  key: Buffer,
  value: Buffer,
  count: number,
  what: () => string,
  versionMax = version,
): number[] {
  const { fields, body } = decodeNumbersAndBody(key, value, count, what, versionMax);
  if (body.length > 0) throw corruptRecord(partitionOfKey(key), what(), `has the wrong length ${value.length}`);
  return fields;
}

export function decodeNumbersAndBody(
  key: Buffer,
  value: Buffer,
  count: number,
  what: () => string,
  versionMax = version,
): { readonly fields: number[]; readonly body: Buffer } {
  unseal(key, value, 1 + 8 * count, what, versionMax);
  const fields: number[] = [];
  for (let field = 0; field < count; field += 1) fields.push(readU64(value, 1 + 8 * field));
  return { fields, body: value.subarray(1 + 8 * count, value.length - checksumBytes) };
}

/** Returns the bytes added. */
export function putRecord(batch: DatabaseBatch, record: EncodedRecord): number {
  if (batch.putSealed === undefined) batch.put(record.key, record.value);
  else batch.putSealed(record);
  return record.content.length + checksumBytes;
}

export function seal(bytes: Buffer, keyBytes: number, end: number): EncodedRecord {
  return new EncodedRecord(bytes, keyBytes, end);
}

/** Verifies the checksum, version and minimum length. Returns the checksum. */
export function unseal(
  key: Buffer,
  value: Buffer,
  headerBytes: number,
  what: () => string,
  versionMax = version,
): number {
  const partition = partitionOfKey(key);
  if (value.length < headerBytes + checksumBytes)
    throw corruptRecord(partition, what(), `is truncated: ${value.length} bytes`);
  const contentEnd = value.length - checksumBytes;
  const stored = readU32(value, contentEnd);
  const computed = crc32(value.subarray(0, contentEnd), crc32(key));
  if (stored !== computed) {
    throw corruptRecord(partition, what(), `is corrupt: checksum ${hex(computed)}, stored ${hex(stored)}`);
  }
  const found = value[0] ?? 0;
  if (found === 0 || found > versionMax) {
    throw corruptRecord(partition, what(), `has version ${found}, but this node supports up to ${versionMax}`);
  }
  return stored;
}

/** Reads a key that `writeTimedKey` wrote. */
export function decodeTimedKey(key: Buffer, prefix: Buffer, what: () => string): TimePosition {
  const timeAt = keyPrefixBytes + prefix.length;
  if (key.length <= timeAt + 8) {
    throw corruptRecord(partitionOfKey(key), what(), `has a truncated key: ${key.length} bytes`);
  }
  return { at: readU64(key, timeAt), name: key.subarray(timeAt + 8) };
}

export function corruptRecord(partition: PartitionId, what: string, problem: string): StorageCorruption {
  if (partition === nodePartition) return new StorageCorruption(`${what} ${problem}`);
  return new StorageCorruption(`partition ${partition}: ${what} ${problem}`, partition);
}

function hex(checksum: number): string {
  return checksum.toString(16).padStart(8, '0');
}
