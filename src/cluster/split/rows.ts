/** Reads a partition's rows in pages, and selects those that a child needs. */
import { asBuffer, successor } from '../../base/bytes.ts';
import { ByteReader } from '../../core/kv/byte-reader.ts';
import { ByteWriter } from '../../core/kv/byte-writer.ts';
import { readLeaseId } from '../../core/kv/leases.ts';
import { containsKey, type HashRange } from '../../core/kv/range-record.ts';
import { writeRow, type SplitRow } from '../../core/kv/split-rows.ts';
import type { StateReader, StateWrite } from '../../core/kv/types.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { Storage, TimePosition } from '../../core/ports/storage.ts';

export type RowStorage = Pick<Storage, 'state' | 'values' | 'rememberedResults' | 'leaseIndex'>;

export interface RowSource {
  readonly partition: PartitionId;
  readonly storage: RowStorage;
  /** Throws if the replica may no longer be read. */
  readonly check: () => void;
}

/** Where a page starts: in the table at this position of `tables`, from the key `name` or after the time position. */
export interface RowCursor extends TimePosition {
  readonly table: number;
}

export interface SplitRowPage {
  readonly rows: readonly SplitRow[];
  /** Undefined after the last page. */
  readonly next: RowCursor | undefined;
}

export interface RowPageSize {
  readonly limit: number;
  readonly bytesMax: number;
}

const tables = ['value', 'idempotency', 'lease', 'attachment'] as const;
const noName = Buffer.alloc(0);

export const firstRow: RowCursor = { table: 0, at: 0, name: noName };

/** Bounds the time for which one entry keeps the event loop of every replica busy. */
export const rowsPerEntryMax = 500;

/** An upper bound for what the encoding adds to a key and a value. */
const rowOverheadBytes = 48;

/**
 * Returns about `bytesMax`, and at least one row if any is left. The pages include every row that exists and is unchanged
 * from the first to the last of them. Rejects if the storage does.
 */
export async function readRows(source: RowSource, from: RowCursor, size: RowPageSize): Promise<SplitRowPage> {
  for (let cursor = from; cursor.table < tables.length; cursor = { ...firstRow, table: cursor.table + 1 }) {
    const { rows, next } = await (cursor.table === 0 ? readValues : readIndexed)(source, cursor, size);
    if (rows.length > 0 || next !== undefined) return { rows, next: next ?? { ...firstRow, table: cursor.table + 1 } };
  }
  return { rows: [], next: undefined };
}

async function readValues(
  { partition, storage, check }: RowSource,
  cursor: RowCursor,
  { limit, bytesMax }: RowPageSize,
): Promise<SplitRowPage> {
  const range = { from: cursor.name, to: undefined, reverse: false, keysOnly: false, limit, bytesMax };
  const { values, moreAfter } = await storage.values(partition, {
    ...range,
    expiredBy: 0,
    expiredMax: 1,
    isBulk: true,
  });
  check();
  const rows = values.map(({ key, record }): SplitRow => ({ table: 'value', key, record }));
  return { rows, next: moreAfter && { ...cursor, name: successor(moreAfter) } };
}

async function readIndexed(
  { partition, storage, check }: RowSource,
  cursor: RowCursor,
  { limit, bytesMax }: RowPageSize,
): Promise<SplitRowPage> {
  const table = tables[cursor.table];
  const range = { after: cursor, through: Infinity, limit, isBulk: true };
  const positions = await (table === 'idempotency'
    ? storage.rememberedResults(partition, range)
    : storage.leaseIndex(partition, table === 'lease' ? 'records' : 'attachments', range));
  check();
  const state = storage.state(partition);
  const rows: SplitRow[] = [];
  let bytes = 0;
  for (const position of positions) {
    const row = rowAt(state, table, position);
    rows.push(row);
    bytes += bytesOfRow(row);
    if (bytes >= bytesMax || rows.length === limit) return { rows, next: { ...cursor, ...position } };
  }
  return { rows, next: undefined };
}

function rowAt(state: StateReader, table: SplitRow['table'] | undefined, { at, name }: TimePosition): SplitRow {
  if (table === 'idempotency') return { table, name, record: state.remembered(name, at) };
  if (table === 'attachment') return { table, key: name, record: state.attachment(name) };
  const id = readLeaseId(new ByteReader(asBuffer(name)));
  return { table: 'lease', id, record: state.lease(id) };
}

/** Undefined for a write to a table that a split does not copy. */
export function rowOfWrite(write: StateWrite): SplitRow | undefined {
  switch (write.type) {
    case 'put':
      return { table: 'value', key: write.key, record: write.record };
    case 'delete':
      return { table: 'value', key: write.key, record: undefined };
    case 'remember':
      return { table: 'idempotency', name: write.name, record: write.remembered };
    case 'forget':
      return { table: 'idempotency', name: write.name, record: undefined };
    case 'horizon':
      return { table: 'horizon', issuedAt: write.issuedAt };
    case 'lease':
      return { table: 'lease', id: write.id, record: write.record };
    case 'attachment':
      return { table: 'attachment', key: write.key, record: write.attachment };
    default:
      return undefined;
  }
}

/** What a child inherits. */
export interface Inheritance extends HashRange {
  /** It gets no stub for a lease record of this revision or a later one. */
  readonly revision: number;
}

/**
 * The row as the child stores it, or undefined if it stays with the parent alone.
 *
 * Safety: idempotency records name no key, so the child gets all of them. Leases keep their home, and the child gets a
 * stub for each, under the revision by which the attachments refer to it.
 */
export function inherited(row: SplitRow, child: Inheritance): SplitRow | undefined {
  if (row.table === 'value' || row.table === 'attachment') return containsKey(child, row.key) ? row : undefined;
  if (row.table !== 'lease' || row.record === undefined) return row;
  if (row.record.revision >= child.revision) return undefined;
  return { ...row, record: { ...row.record, ttlMs: 0, expiresAt: 0, stubs: [] } };
}

export function removalOf(row: SplitRow): SplitRow {
  return row.table === 'horizon' ? row : { ...row, record: undefined };
}

export function bytesOfRow(row: SplitRow): number {
  if (row.table !== 'value') return writeRow(new ByteWriter(), row).finish().length;
  return rowOverheadBytes + row.key.length + (row.record?.value.length ?? 0) + (row.record?.contentType.length ?? 0);
}

/** The work of copying rows, as a number of full loads. It need not be whole. */
export function loadsOf(
  { rows, bytes }: { readonly rows: number; readonly bytes: number },
  entryBytes: number,
): number {
  return Math.max(rows / rowsPerEntryMax, bytes / entryBytes);
}

/** Divides rows among entries, in order. A row that is larger than `entryBytes` gets one of its own. */
export function inEntries(rows: readonly SplitRow[], entryBytes: number): readonly (readonly SplitRow[])[] {
  const entries: SplitRow[][] = [];
  let entry: SplitRow[] | undefined;
  let bytes = 0;
  for (const row of rows) {
    const rowBytes = bytesOfRow(row);
    if (entry === undefined || entry.length === rowsPerEntryMax || bytes + rowBytes > entryBytes) {
      entry = [];
      entries.push(entry);
      bytes = 0;
    }
    entry.push(row);
    bytes += rowBytes;
  }
  return entries;
}
