import { readU16, readU32, readU64, type Scratch, writeU16, writeU32, writeU64 } from '../../base/bytes.ts';
import type { ValueRecord } from '../../core/kv/types.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import { areaPrefixBytes, partitionOfKey, valuePrefix, writeValuePrefix, type Area } from './keys.ts';
import { nothingCounted, type RecordFamily } from './record-family.ts';
import { checksumBytes, corruptRecord, seal, unseal, version, type EncodedRecord } from './sealing.ts';

/** version, flags, revision, generation */
const valueHeaderBytes = 1 + 1 + 8 + 4;
const ValueFlag = { expiresAt: 1, contentType: 2 } as const;
const knownValueFlags = ValueFlag.expiresAt | ValueFlag.contentType;

export const valueFamily: RecordFamily = {
  prefix: valuePrefix,
  verify: (key, value) => {
    const bytes = key.length - areaPrefixBytes + decodeValue(key, value).value.length;
    return { ...nothingCounted, keys: 1, bytes };
  },
};

export function encodeValue(
  scratch: Scratch,
  partition: PartitionId,
  area: Area,
  userKey: Uint8Array,
  record: ValueRecord,
): EncodedRecord {
  const keyBytes = areaPrefixBytes + userKey.length;
  const typeBytes = record.contentType === '' ? 0 : Buffer.byteLength(record.contentType);
  const length = keyBytes + valueHeaderBytes + 8 + 2 + typeBytes + record.value.length + checksumBytes;
  const bytes = scratch.take(length);
  writeValuePrefix(bytes, partition, area);
  bytes.set(userKey, areaPrefixBytes);
  let offset = keyBytes;
  bytes[offset] = version;
  bytes[offset + 1] =
    (record.expiresAt === 0 ? 0 : ValueFlag.expiresAt) | (typeBytes === 0 ? 0 : ValueFlag.contentType);
  writeU64(bytes, record.revision, offset + 2);
  writeU32(bytes, record.generation, offset + 10);
  offset += valueHeaderBytes;
  if (record.expiresAt !== 0) {
    writeU64(bytes, record.expiresAt, offset);
    offset += 8;
  }
  if (typeBytes !== 0) {
    writeU16(bytes, typeBytes, offset);
    bytes.write(record.contentType, offset + 2, typeBytes, 'utf8');
    offset += 2 + typeBytes;
  }
  bytes.set(record.value, offset);
  return seal(bytes, keyBytes, offset + record.value.length);
}

/** Copies a verified record with a new checksum for `key`, in order to move it to the other area. */
export function sealUnder(scratch: Scratch, key: Buffer, value: Buffer): EncodedRecord {
  const end = key.length + value.length - checksumBytes;
  const bytes = scratch.take(end + checksumBytes);
  bytes.set(key);
  bytes.set(value.subarray(0, value.length - checksumBytes), key.length);
  return seal(bytes, key.length, end);
}

export function decodeValue(key: Buffer, value: Buffer): ValueRecord {
  const what = (): string => `value of key ${JSON.stringify(key.toString('utf8', areaPrefixBytes))}`;
  unseal(key, value, valueHeaderBytes, what);
  const flags = value[1] ?? 0;
  if ((flags & ~knownValueFlags) !== 0) {
    throw corruptRecord(partitionOfKey(key), what(), `has unknown flags ${flags}`);
  }
  const contentEnd = value.length - checksumBytes;
  const fits = (end: number): void => {
    if (end > contentEnd) throw corruptRecord(partitionOfKey(key), what(), `has fields beyond its end`);
  };
  let offset = valueHeaderBytes;
  let expiresAt = 0;
  let contentType = '';
  if (flags & ValueFlag.expiresAt) {
    fits(offset + 8);
    expiresAt = readU64(value, offset);
    offset += 8;
  }
  if (flags & ValueFlag.contentType) {
    fits(offset + 2);
    const typeBytes = readU16(value, offset);
    fits(offset + 2 + typeBytes);
    contentType = value.toString('utf8', offset + 2, offset + 2 + typeBytes);
    offset += 2 + typeBytes;
  }
  return {
    value: value.subarray(offset, contentEnd),
    contentType,
    revision: readU64(value, 2),
    generation: readU32(value, 10),
    expiresAt,
  };
}

/** Key prefix, header, checksum and the optional fields. */
const valueOverheadBytes = areaPrefixBytes + valueHeaderBytes + 8 + 2 + checksumBytes;

/** The size of a staged value's record, estimated before encoding. */
export function valueRecordBytes(userKey: Uint8Array, record: ValueRecord | undefined): number {
  return valueOverheadBytes + userKey.length + (record?.value.length ?? 0) + (record?.contentType.length ?? 0);
}
