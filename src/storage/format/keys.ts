/**
 * Key layout: u32 partition (big-endian), u8 kind, and a suffix that depends on the kind. A group's records are
 * contiguous. Within a group, log entries sort by index and values by the unsigned bytes of their key.
 *
 * The kind numbers are stored on disk. Never change one, or reuse a retired one.
 */
import { readU16, readU32, readU64, writeU32, writeU64 } from '../../base/bytes.ts';
import type { LogIndex } from '../../core/raft/types.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import { StorageCorruption } from '../corruption.ts';

export const RecordKind = {
  /** The tombstone, which sorts first in its group. See `../destruction.ts`. */
  dead: 0,
  hardState: 1,
  logStart: 2,
  /** A marker that sorts first in the group's state. The machine state itself is in a `stateHeaders` record. */
  machineState: 3,
  logEntry: 4,
  area0: 5,
  batchSequence: 6,
  configuration: 7,
  stagedSnapshot: 8,
  unswept: 9,
  area1: 10,
  replica: 12,
  keptChanges: 13,
  /** Belongs to the node. See `../state/state-headers.ts`. */
  stateHeaders: 14,
} as const;
export type RecordKind = (typeof RecordKind)[keyof typeof RecordKind];

/**
 * A group's state lives in one of two areas: values, the expiry index and the system tables. The machine state names
 * the live one. The other stages a snapshot.
 */
export type Area = 0 | 1;

export function otherArea(area: Area): Area {
  return area === 0 ? 1 : 0;
}

/** The partition number of records that belong to the whole node. No real partition has it. */
export const nodePartition = 0xffff_ffff as PartitionId;

/** Partition and kind. */
export const keyPrefixBytes = 5;
export const indexKeyBytes = keyPrefixBytes + 8;

/** Sorts after every record. It is never the key of a record. */
export const afterAllKeys = Buffer.alloc(keyPrefixBytes, 0xff);

export function writeKeyPrefix(bytes: Buffer, partition: PartitionId, kind: RecordKind): void {
  writeU32(bytes, partition, 0);
  bytes[4] = kind;
}

/** The key of a record that occurs once per group. */
export function groupKey(partition: PartitionId, kind: RecordKind): Buffer {
  const key = Buffer.allocUnsafe(keyPrefixBytes);
  writeKeyPrefix(key, partition, kind);
  return key;
}

/** The key of a log entry or of a batch-sequence record. `index` is 0 to 2^53 - 1. */
export function indexKey(partition: PartitionId, kind: RecordKind, index: number): Buffer {
  const key = Buffer.allocUnsafe(indexKeyBytes);
  writeKeyPrefix(key, partition, kind);
  writeU64(key, index, keyPrefixBytes);
  return key;
}

export interface PartitionArea {
  readonly partition: PartitionId;
  readonly area: Area;
}

/**
 * Within an area, each record family has a key prefix, whose first byte is called its space. One scan therefore
 * snapshots or deletes all families. System tables declare their own prefixes.
 */
export const expiryPrefix = Buffer.of(2);
const valueSpace = 3;
export const valuePrefix = Buffer.of(valueSpace);

/** Partition, kind and space. */
export const areaPrefixBytes = keyPrefixBytes + 1;

/** The key of a record in an area. `rest` starts with the space byte; if it is empty, the key is the area's start. */
export function areaKey(partition: PartitionId, area: Area, rest: Uint8Array): Buffer {
  const bytes = Buffer.allocUnsafe(keyPrefixBytes + rest.length);
  writeKeyPrefix(bytes, partition, areaKind(area));
  bytes.set(rest, keyPrefixBytes);
  return bytes;
}

export function writeValuePrefix(bytes: Buffer, partition: PartitionId, area: Area): void {
  writeKeyPrefix(bytes, partition, areaKind(area));
  bytes[keyPrefixBytes] = valueSpace;
}

export function valueKey(partition: PartitionId, area: Area, key: Uint8Array): Buffer {
  const bytes = Buffer.allocUnsafe(areaPrefixBytes + key.length);
  writeValuePrefix(bytes, partition, area);
  bytes.set(key, areaPrefixBytes);
  return bytes;
}

/** The inverse of `valueKey`. Undefined for any other record of an area. */
export function userKeyOf(key: Buffer): Buffer | undefined {
  return key[keyPrefixBytes] === valueSpace ? key.subarray(areaPrefixBytes) : undefined;
}

/** Sorts after every value and before the records of any later family. It is never the key of a record. */
export function valuesEnd(partition: PartitionId, area: Area): Buffer {
  return areaKey(partition, area, Buffer.of(valueSpace + 1));
}

export function namedKeyBytes(prefix: Buffer, name: Uint8Array): number {
  return keyPrefixBytes + prefix.length + name.length;
}

/** Writes the key of a record that is found by name, and returns its length. */
export function writeNamedKey(
  bytes: Buffer,
  { partition, area }: PartitionArea,
  prefix: Buffer,
  name: Uint8Array,
): number {
  writeKeyPrefix(bytes, partition, areaKind(area));
  bytes.set(prefix, keyPrefixBytes);
  bytes.set(name, keyPrefixBytes + prefix.length);
  return namedKeyBytes(prefix, name);
}

export function namedKey(place: PartitionArea, prefix: Buffer, name: Uint8Array): Buffer {
  const bytes = Buffer.allocUnsafe(namedKeyBytes(prefix, name));
  writeNamedKey(bytes, place, prefix, name);
  return bytes;
}

export function timedKeyBytes(prefix: Buffer, name: Uint8Array): number {
  return namedKeyBytes(prefix, name) + 8;
}

/** Writes the key of a record that sorts by time and then by name, and returns its length. */
export function writeTimedKey(
  bytes: Buffer,
  place: PartitionArea,
  prefix: Buffer,
  at: number,
  name: Uint8Array,
): number {
  writeKeyPrefix(bytes, place.partition, areaKind(place.area));
  bytes.set(prefix, keyPrefixBytes);
  writeU64(bytes, at, keyPrefixBytes + prefix.length);
  bytes.set(name, keyPrefixBytes + prefix.length + 8);
  return timedKeyBytes(prefix, name);
}

export function timedKey(place: PartitionArea, prefix: Buffer, at: number, name: Uint8Array): Buffer {
  const bytes = Buffer.allocUnsafe(timedKeyBytes(prefix, name));
  writeTimedKey(bytes, place, prefix, at, name);
  return bytes;
}

function areaKind(area: Area): RecordKind {
  return area === 0 ? RecordKind.area0 : RecordKind.area1;
}

/** The upper bound of an area. It is never the key of a record: groups have no kind 6, and kind 11 is reserved. */
export function areaEnd(partition: PartitionId, area: Area): Buffer {
  const bytes = Buffer.allocUnsafe(keyPrefixBytes);
  writeKeyPrefix(bytes, partition, areaKind(area));
  bytes[keyPrefixBytes - 1] = areaKind(area) + 1;
  return bytes;
}

/** The key relative to its area, from the space byte on. */
export function withinArea(key: Buffer): Buffer {
  return key.subarray(keyPrefixBytes);
}

/** The immediate successor of `key` in byte order. */
export function successorKey(key: Uint8Array): Buffer {
  const bytes = Buffer.alloc(key.length + 1);
  bytes.set(key);
  return bytes;
}

export function partitionOfKey(key: Buffer): PartitionId {
  if (key.length < keyPrefixBytes) throw invalidKey(key);
  return readU32(key, 0) as PartitionId;
}

export function kindOfKey(key: Buffer): number {
  if (key.length < keyPrefixBytes) throw invalidKey(key);
  return key.readUInt8(4);
}

/** Throws a StorageCorruption for a malformed key. */
export function indexOfKey(key: Buffer): LogIndex {
  // No index exceeds 2^53 - 1. `readU64` would report a larger one as a bug instead of as corruption.
  if (key.length !== indexKeyBytes || readU16(key, keyPrefixBytes) >= 0x20) throw invalidKey(key);
  return readU64(key, keyPrefixBytes) as LogIndex;
}

function invalidKey(key: Buffer): StorageCorruption {
  return new StorageCorruption(`found a record with the invalid key ${key.toString('hex')}`);
}
