/** All system tables, and how the state machine's writes map to their rows. */
import type { StateWrite } from '../../kv/types.ts';
import { idempotencyTable, sessionHorizonName, sessionHorizonTable } from './idempotency.ts';
import { restoreRowName, restoreTable } from './restore.ts';
import { deleteRow, putRow, type RowWrite, type SystemTable } from './system-table.ts';

export const systemTables: readonly SystemTable[] = [idempotencyTable, sessionHorizonTable, restoreTable];

export function rowWriteOf(write: Exclude<StateWrite, { type: 'put' | 'delete' }>): RowWrite {
  switch (write.type) {
    case 'restore':
      return putRow(restoreTable, restoreRowName, write.record);
    case 'remember':
      return putRow(idempotencyTable, write.name, write.remembered, write.previousAt);
    case 'horizon':
      return putRow(sessionHorizonTable, sessionHorizonName, write.issuedAt);
    case 'forget':
      return deleteRow(idempotencyTable, write.name, write.at);
  }
}
