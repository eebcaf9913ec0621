/** All system tables, and how the state machine's writes map to their rows. */
import { encodeLeaseId } from '../../core/kv/leases.ts';
import type { StateWrite } from '../../core/kv/types.ts';
import { idempotencyTable, sessionHorizonName, sessionHorizonTable } from './idempotency.ts';
import { attachmentTable, leaseCountName, leaseCountTable, leaseTable } from './leases.ts';
import { rangeRowName, rangeTable } from './range.ts';
import { restoreRowName, restoreTable } from './restore.ts';
import { deleteRow, putRow, type RowWrite, type SystemTable } from './system-table.ts';
import {
  commitHorizonTable,
  onlyRowName,
  transactionSlotCountTable,
  transactionSlotName,
  transactionRecordTable,
} from './transactions.ts';

export const systemTables: readonly SystemTable[] = [
  idempotencyTable,
  sessionHorizonTable,
  leaseTable,
  attachmentTable,
  leaseCountTable,
  restoreTable,
  transactionRecordTable,
  transactionSlotCountTable,
  commitHorizonTable,
  rangeTable,
];

export function rowWriteOf(write: Exclude<StateWrite, { type: 'put' | 'delete' }>): RowWrite {
  switch (write.type) {
    case 'restore':
      return putRow(restoreTable, restoreRowName, write.record);
    case 'range':
      return putRow(rangeTable, rangeRowName, write.record);
    case 'remember':
      return putRow(idempotencyTable, write.name, write.remembered, write.previousAt);
    case 'horizon':
      return putRow(sessionHorizonTable, sessionHorizonName, write.issuedAt);
    case 'forget':
      return deleteRow(idempotencyTable, write.name, write.at);
    case 'lease':
      return putOrDelete(leaseTable, encodeLeaseId(write.id), write.record, write.previous);
    case 'attachment':
      return putOrDelete(attachmentTable, write.key, write.attachment, write.previous);
    case 'transaction':
      return putOrDelete(transactionRecordTable, transactionSlotName(write.slot), write.record);
    case 'slot_count':
      return putRow(transactionSlotCountTable, onlyRowName, write.count);
    case 'commit_horizon':
      return putRow(commitHorizonTable, onlyRowName, write.revision);
    case 'lease_count':
      return putRow(leaseCountTable, leaseCountName, write.count);
  }
}

function putOrDelete<Row>(
  table: SystemTable<Row>,
  name: Uint8Array,
  row: Row | undefined,
  previous?: number,
): RowWrite {
  return row === undefined ? deleteRow(table, name, previous) : putRow(table, name, row, previous);
}
