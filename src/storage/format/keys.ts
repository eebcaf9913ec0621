/**
 * Keys on disk: u32 partition (big-endian), one byte for the kind, then what tells records of that kind apart. All of
 * one group lies together, and within it log entries sort by index and values by the unsigned bytes of their key.
 * These numbers are stored: they never change, and a freed one is never used again.
 */
import { readU16, readU32, readU64, writeBytes, writeU32, writeU64 } from '../../base/bytes.ts';
import type { LogIndex } from '../../core/raft/types.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import { StorageDamage } from '../damage.ts';

export const RecordKind = {
  /** Sorts before all else of its group: see `destruction.ts`. */
  dead: 0,
  hardState: 1,
  logStart: 2,
  /** Says that there is one, before all else of the group's state; what it says lies in `heads`. */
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
  /** Of the node: see `state-heads.ts`. */
  heads: 14,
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

/** Stands where a partition would for records of the node as a whole; no partition ever has this number. */
export const nodePartition = 0xffff_ffff as PartitionId;

/** Partition and kind. */
export const keyPrefixBytes = 5;
export const indexKeyBytes = keyPrefixBytes + 8;

/** Sorts behind the key of any record, and is never one itself. */
export const behindAllKeys = Buffer.alloc(keyPrefixBytes, 0xff);

export function writeKeyPrefix(bytes: Buffer, partition: PartitionId, kind: RecordKind): void {
  writeU32(bytes, partition, 0);
  bytes[4] = kind;
}

/** The key of a record of which a group has one. */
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

/** Where a group's records go. */
export interface Place {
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

/** The key of a record in an area. `rest` begins with the byte of its space; empty: where the area begins. */
export function areaKey(partition: PartitionId, area: Area, rest: Uint8Array): Buffer {
  const bytes = Buffer.allocUnsafe(keyPrefixBytes + rest.length);
  writeKeyPrefix(bytes, partition, areaKind(area));
  writeBytes(bytes, rest, keyPrefixBytes);
  return bytes;
}

export function writeValuePrefix(bytes: Buffer, partition: PartitionId, area: Area): void {
  writeKeyPrefix(bytes, partition, areaKind(area));
  bytes[keyPrefixBytes] = valueSpace;
}

export function valueKey(partition: PartitionId, area: Area, key: Uint8Array): Buffer {
  const bytes = Buffer.allocUnsafe(areaPrefixBytes + key.length);
  writeValuePrefix(bytes, partition, area);
  writeBytes(bytes, key, areaPrefixBytes);
  return bytes;
}

/** Sorts after every value and before the records of any later family. It is never the key of a record. */
export function valuesEnd(partition: PartitionId, area: Area): Buffer {
  return areaKey(partition, area, Buffer.of(valueSpace + 1));
}

export function namedKeyBytes(prefix: Buffer, name: Uint8Array): number {
  return keyPrefixBytes + prefix.length + name.length;
}

/** Writes the key of a record that is found by name, and returns its length. */
export function writeNamedKey(bytes: Buffer, { partition, area }: Place, prefix: Buffer, name: Uint8Array): number {
  writeKeyPrefix(bytes, partition, areaKind(area));
  writeBytes(bytes, prefix, keyPrefixBytes);
  writeBytes(bytes, name, keyPrefixBytes + prefix.length);
  return namedKeyBytes(prefix, name);
}

export function namedKey(place: Place, prefix: Buffer, name: Uint8Array): Buffer {
  const bytes = Buffer.allocUnsafe(namedKeyBytes(prefix, name));
  writeNamedKey(bytes, place, prefix, name);
  return bytes;
}

export function timedKeyBytes(prefix: Buffer, name: Uint8Array): number {
  return namedKeyBytes(prefix, name) + 8;
}

/** Writes the key of a record that sorts by time and then by name, and returns its length. */
export function writeTimedKey(bytes: Buffer, place: Place, prefix: Buffer, at: number, name: Uint8Array): number {
  writeKeyPrefix(bytes, place.partition, areaKind(place.area));
  writeBytes(bytes, prefix, keyPrefixBytes);
  writeU64(bytes, at, keyPrefixBytes + prefix.length);
  writeBytes(bytes, name, keyPrefixBytes + prefix.length + 8);
  return timedKeyBytes(prefix, name);
}

export function timedKey(place: Place, prefix: Buffer, at: number, name: Uint8Array): Buffer {
  const bytes = Buffer.allocUnsafe(timedKeyBytes(prefix, name));
  writeTimedKey(bytes, place, prefix, at, name);
  return bytes;
}

function areaKind(area: Area): RecordKind {
  return area === 0 ? RecordKind.area0 : RecordKind.area1;
}

/**
 * Where an area ends: above every key in it, and itself never the key of a record. (Of kind 6 there are none in a group, and 11
 * is to stay unused.)
 */
export function areaEnd(partition: PartitionId, area: Area): Buffer {
  const bytes = Buffer.allocUnsafe(keyPrefixBytes);
  writeKeyPrefix(bytes, partition, areaKind(area));
  bytes[keyPrefixBytes - 1] = areaKind(area) + 1;
  return bytes;
}

/** What tells a record of an area from the others: its space, and what is behind it. */
export function withinArea(key: Buffer): Buffer {
  return key.subarray(keyPrefixBytes);
}

/** The first key that sorts behind `key`. */
export function keyBehind(key: Uint8Array): Buffer {
  const bytes = Buffer.alloc(key.length + 1);
  writeBytes(bytes, key, 0);
  return bytes;
}

export function partitionOfKey(key: Buffer): PartitionId {
  if (key.length < keyPrefixBytes) throw strangeKey(key);
  return readU32(key, 0) as PartitionId;
}

export function kindOfKey(key: Buffer): number {
  if (key.length < keyPrefixBytes) throw strangeKey(key);
  return key.readUInt8(4);
}

/** Fails with a StorageDamage for a key that can't have been written. */
export function indexOfKey(key: Buffer): LogIndex {
  // Above 2^53 - 1 nothing is written, and readU64 would take it for a bug of the caller.
  if (key.length !== indexKeyBytes || readU16(key, keyPrefixBytes) >= 0x20) throw strangeKey(key);
  return readU64(key, keyPrefixBytes) as LogIndex;
}

function strangeKey(key: Buffer): StorageDamage {
  return new StorageDamage(`found a record with the invalid key ${key.toString('hex')}`);
}
