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
export const slotCountTable: SystemTable<number> = {
  name: 'transaction slot count',
  prefix: Buffer.of(4, 13),
  encode: (count) => new ByteWriter().u16(count).finish(),
  decode: (fields) => fields.u16(),
};

export const slotCountName = Buffer.alloc(0);

export function slotName(slot: number): Buffer {
  return Buffer.of(slot >> 8, slot & 0xff);
}

export function loadTransactions(rows: {
  get<Row>(table: SystemTable<Row>, name: Uint8Array): Row | undefined;
}): TransactionTable {
  const length = rows.get(slotCountTable, slotCountName) ?? 0;
  return new TransactionTable(Array.from({ length }, (_, slot) => rows.get(transactionRecordTable, slotName(slot))));
}
