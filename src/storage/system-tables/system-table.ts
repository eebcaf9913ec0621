/**
 * A system table holds replicated records other than values. Its rows are found by name, and optionally by time. They
 * live in the group's area, so snapshots, digests, recovery and replica deletion cover them like values.
 *
 * This module stores the rows of any table. `table-list.ts` lists the tables.
 */
import { assert } from '../../base/assert.ts';
import type { Scratch } from '../../base/bytes.ts';
import { ByteReader, CommandFormatError } from '../../core/kv/byte-reader.ts';
import type { TimePosition } from '../../core/ports/storage.ts';
import {
  namedKeyBytes,
  partitionOfKey,
  timedKeyBytes,
  writeNamedKey,
  writeTimedKey,
  type PartitionArea,
} from '../format/keys.ts';
import { nothingCounted, type AreaCounts, type RecordFamily } from '../format/record-family.ts';
import {
  checksumBytes,
  corruptRecord,
  decodeTimedKey,
  seal,
  unseal,
  version,
  type EncodedRecord,
} from '../format/sealing.ts';

/** Prefixes and encodings are stored, and part of snapshots and digests, so they never change. */
export interface SystemTable<Row = unknown> {
  /** For error messages, which call a row "<name> record". */
  readonly name: string;
  /** Precedes the row's name in its key. */
  readonly prefix: Buffer;
  /**
   * The machine state's count of the rows, if it keeps one. Snapshots and scrubs are checked against it, and lookups
   * skip the database while it is 0.
   */
  readonly counter?: Exclude<keyof AreaCounts, 'keys' | 'bytes' | 'expiring'>;
  readonly timeIndex?: TimeIndex<Row>;
  /** Selects the rows that are read again soon after each write. The latest of them are kept in memory. */
  isHot?(name: Uint8Array): boolean;
  /** The row's fields. Storage adds the version and the checksum. */
  encode(row: Row): Uint8Array;
  /** Throws a CommandFormatError, as the reader does. */
  decode(fields: ByteReader): Row;
}

export interface TimeIndex<Row = unknown> {
  /** Precedes the time and the row's name in the key of an index entry. */
  readonly prefix: Buffer;
  /** Log time in ms, or a revision in the lease tables. */
  timeOf(row: Row): number;
}

export interface RowWrite {
  readonly table: SystemTable;
  readonly name: Uint8Array;
  /** Undefined for a delete. */
  readonly put: { readonly row: unknown; readonly fields: Uint8Array } | undefined;
  /** The time of the row that is replaced or deleted, whose index entry goes with it. */
  readonly previousTime: number | undefined;
}

export function putRow<Row>(table: SystemTable<Row>, name: Uint8Array, row: Row, previousTime?: number): RowWrite {
  return { table, name, put: { row, fields: table.encode(row) }, previousTime };
}

export function deleteRow(table: SystemTable, name: Uint8Array, previousTime?: number): RowWrite {
  return { table, name, put: undefined, previousTime };
}

/** The size of the row and its index entry in a batch, as an estimate for queue limits. */
export function rowWriteBytes({ table: { prefix, timeIndex }, name, put }: RowWrite): number {
  const rowBytes = namedKeyBytes(prefix, name) + envelopeBytes + (put?.fields.length ?? 0);
  return rowBytes + (timeIndex === undefined ? 0 : timedKeyBytes(timeIndex.prefix, name) + envelopeBytes);
}

/** version, checksum */
const envelopeBytes = 1 + checksumBytes;

/** The table's rows, and its index if it has one. */
export function familiesOf(table: SystemTable): readonly RecordFamily[] {
  const { prefix, counter, timeIndex } = table;
  const counts = counter === undefined ? nothingCounted : { ...nothingCounted, [counter]: 1 };
  const rows: RecordFamily = {
    prefix,
    verify: (key, value) => {
      decodeRow(table, key, value);
      return counts;
    },
  };
  if (timeIndex === undefined) return [rows];
  const index: RecordFamily = {
    prefix: timeIndex.prefix,
    verify: (key, value) => {
      decodeIndexEntry(table, key, value);
      return nothingCounted;
    },
  };
  return [rows, index];
}

export function encodeRow(
  scratch: Scratch,
  place: PartitionArea,
  { prefix }: SystemTable,
  name: Uint8Array,
  fields: Uint8Array,
): EncodedRecord {
  const bytes = scratch.take(namedKeyBytes(prefix, name) + envelopeBytes + fields.length);
  const keyEnd = writeNamedKey(bytes, place, prefix, name);
  bytes[keyEnd] = version;
  bytes.set(fields, keyEnd + 1);
  return seal(bytes, keyEnd, keyEnd + 1 + fields.length);
}

/** Throws a StorageCorruption. */
export function decodeRow<Row>(table: SystemTable<Row>, key: Buffer, value: Buffer): Row {
  const what = (): string => `${table.name} record`;
  unseal(key, value, 1, what);
  try {
    return table.decode(new ByteReader(value.subarray(1, value.length - checksumBytes)));
  } catch (error) {
    if (!(error instanceof CommandFormatError)) throw error;
    throw corruptRecord(partitionOfKey(key), what(), `cannot be decoded: ${error.message}`);
  }
}

export function encodeIndexEntry(
  scratch: Scratch,
  place: PartitionArea,
  table: SystemTable,
  { at, name }: TimePosition,
): EncodedRecord {
  const { prefix } = timeIndexOf(table);
  const bytes = scratch.take(timedKeyBytes(prefix, name) + envelopeBytes);
  const keyEnd = writeTimedKey(bytes, place, prefix, at, name);
  bytes[keyEnd] = version;
  return seal(bytes, keyEnd, keyEnd + 1);
}

/** Throws a StorageCorruption. */
export function decodeIndexEntry(table: SystemTable, key: Buffer, value: Buffer): TimePosition {
  const what = (): string => `${table.name} index entry`;
  unseal(key, value, 1, what);
  return decodeTimedKey(key, timeIndexOf(table).prefix, what);
}

export function timeIndexOf<Row>({ timeIndex }: SystemTable<Row>): TimeIndex<Row> {
  assert(timeIndex !== undefined, 'the table has a time index');
  return timeIndex;
}
