/**
 * The rows that a split copies from a parent to its child. A row without a record removes what the child has under that
 * name. Integers are big-endian. After u8 position in `tables`:
 *
 * ```
 * value        u16 length | key | u8 present | version | u64 expiry | u16 length | content type | u32 length | value
 * idempotency  u16 length | name | u8 present | u32 length | record
 * lease        id | u8 present | record
 * attachment   u16 length | key | u8 present | lease id | u64 revision of the lease's record | u64 of the value
 * horizon      u64 issue time
 * ```
 */
import { CommandFormatError, type ByteReader } from './byte-reader.ts';
import type { ByteWriter } from './byte-writer.ts';
import type { EntryEffects } from './entry-effects.ts';
import { encodeIdempotencyRecord, readIdempotencyRecord } from './idempotency-codec.ts';
import {
  readLeaseId,
  readLeaseRecord,
  writeLeaseId,
  writeLeaseRecord,
  type Attachment,
  type LeaseId,
  type LeaseRecord,
} from './leases.ts';
import type { IdempotencyRecord, RequestName, ValueRecord } from './types.ts';

export type SplitRow =
  | { readonly table: 'value'; readonly key: Uint8Array; readonly record: ValueRecord | undefined }
  | { readonly table: 'idempotency'; readonly name: RequestName; readonly record: IdempotencyRecord | undefined }
  | { readonly table: 'lease'; readonly id: LeaseId; readonly record: LeaseRecord | undefined }
  | { readonly table: 'attachment'; readonly key: Uint8Array; readonly record: Attachment | undefined }
  /** The horizon of sessions, which only rises. */
  | { readonly table: 'horizon'; readonly issuedAt: number };

const tables = ['value', 'idempotency', 'lease', 'attachment', 'horizon'] as const;

/** An entry must load each name at most once. Values keep their version and expiry time. */
export function loadRow(entry: EntryEffects, row: SplitRow): void {
  switch (row.table) {
    case 'value':
      return row.record === undefined ? entry.delete(row.key) : entry.put(row.key, row.record);
    case 'idempotency':
      return entry.replaceRemembered(row.name, row.record);
    case 'lease':
      return entry.leases.set(row.id, row.record);
    case 'attachment': {
      if (row.record === undefined) return entry.leases.detach(row.key);
      const { lease, recordRevision, revision } = row.record;
      return entry.leases.attach(row.key, revision, { id: lease, revision: recordRevision });
    }
    case 'horizon':
      return entry.raiseSessionHorizon(row.issuedAt);
  }
}

export function writeRow(writer: ByteWriter, row: SplitRow): ByteWriter {
  writer.u8(tables.indexOf(row.table));
  switch (row.table) {
    case 'value':
      return writeOptional(writer.key(row.key), row.record, writeValue);
    case 'idempotency':
      return writeOptional(writer.key(row.name), row.record, writeRemembered);
    case 'lease':
      return writeOptional(writeLeaseId(writer, row.id), row.record, writeLeaseRecord);
    case 'attachment':
      return writeOptional(writer.key(row.key), row.record, writeAttachment);
    case 'horizon':
      return writer.u64(row.issuedAt);
  }
}

export function readRow(reader: ByteReader): SplitRow {
  const table = tables[reader.u8()];
  if (table === undefined) throw new CommandFormatError('a row of an unknown table');
  switch (table) {
    case 'value':
      return { table, key: reader.bytes(reader.u16()), record: readOptional(reader, readValue) };
    case 'idempotency':
      return { table, name: reader.bytes(reader.u16()), record: readOptional(reader, readRemembered) };
    case 'lease':
      return { table, id: readLeaseId(reader), record: readOptional(reader, readLeaseRecord) };
    case 'attachment':
      return { table, key: reader.bytes(reader.u16()), record: readOptional(reader, readAttachment) };
    case 'horizon':
      return { table, issuedAt: reader.u64() };
  }
}

function writeOptional<Row>(
  writer: ByteWriter,
  record: Row | undefined,
  write: (writer: ByteWriter, record: Row) => ByteWriter,
): ByteWriter {
  return record === undefined ? writer.flag(false) : write(writer.flag(true), record);
}

function readOptional<Row>(reader: ByteReader, read: (reader: ByteReader) => Row): Row | undefined {
  return reader.flag() ? read(reader) : undefined;
}

function writeValue(writer: ByteWriter, record: ValueRecord): ByteWriter {
  writer.u32(record.generation).u64(record.revision).u64(record.expiresAt).key(Buffer.from(record.contentType));
  return writer.u32(record.value.length).bytes(record.value);
}

function readValue(reader: ByteReader): ValueRecord {
  return {
    generation: reader.u32(),
    revision: reader.u64(),
    expiresAt: reader.u64(),
    contentType: reader.text(reader.u16()),
    value: reader.bytes(reader.u32()),
  };
}

function writeRemembered(writer: ByteWriter, record: IdempotencyRecord): ByteWriter {
  const fields = encodeIdempotencyRecord(record);
  return writer.u32(fields.length).bytes(fields);
}

function readRemembered(reader: ByteReader): IdempotencyRecord {
  return readIdempotencyRecord(reader.part(reader.u32()));
}

function writeAttachment(writer: ByteWriter, { lease, recordRevision, revision }: Attachment): ByteWriter {
  return writeLeaseId(writer, lease).u64(recordRevision).u64(revision);
}

function readAttachment(reader: ByteReader): Attachment {
  return { lease: readLeaseId(reader), recordRevision: reader.u64(), revision: reader.u64() };
}
