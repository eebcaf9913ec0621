/** The records of cross-partition transactions (`core/kv/intents.ts`), by slot (`core/kv/transaction-table.ts`). */
import { ByteWriter } from '../../core/kv/byte-writer.ts';
import { encodeTransactionRecord, readTransactionRecord, type TransactionRecord } from '../../core/kv/intents.ts';
import { TransactionTable } from '../../core/kv/transaction-table.ts';
import type { SystemTable } from './system-table.ts';

/** Named by the u16 slot. */
export const transactionRecordTable: SystemTable<TransactionRecord> = {
  name: 'transaction',
  prefix: Buffer.of(4, 12),
  encode: encodeTransactionRecord,
  decode: readTransactionRecord,
};

/** Has at most one row, a u16: the number of slots that were ever used. */
export const transactionSlotCountTable: SystemTable<number> = {
  name: 'transaction slot count',
  prefix: Buffer.of(4, 13),
  encode: (count) => new ByteWriter().u16(count).finish(),
  decode: (fields) => fields.u16(),
};

/** Has at most one row, a u64: see `TransactionTable.horizon`. Written only at feature level 3. */
export const commitHorizonTable: SystemTable<number> = {
  name: 'commit horizon',
  prefix: Buffer.of(4, 14),
  encode: (revision) => new ByteWriter().u64(revision).finish(),
  decode: (fields) => fields.u64(),
};

/** The name of the row in either table. */
export const onlyRowName = Buffer.alloc(0);

export function transactionSlotName(slot: number): Buffer {
  return Buffer.of(slot >> 8, slot & 0xff);
}

export function loadTransactions(rows: {
  get<Row>(table: SystemTable<Row>, name: Uint8Array): Row | undefined;
}): TransactionTable {
  const length = rows.get(transactionSlotCountTable, onlyRowName) ?? 0;
  const slots = Array.from({ length }, (_, slot) => rows.get(transactionRecordTable, transactionSlotName(slot)));
  return new TransactionTable(slots, rows.get(commitHorizonTable, onlyRowName));
}
