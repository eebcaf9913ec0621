import {
  readRestoreRecord,
  restoreRecordBytes,
  writeRestoreRecord,
  type RestoreRecord,
} from '../../core/kv/restore-record.ts';
import type { SystemTable } from './system-table.ts';

/** Has at most one row: the partition's part in the latest restore. */
export const restoreTable: SystemTable<RestoreRecord> = {
  name: 'restore',
  prefix: Buffer.of(4, 8),
  encode(record) {
    const fields = Buffer.allocUnsafe(restoreRecordBytes(record));
    writeRestoreRecord(fields, 0, record);
    return fields;
  },
  decode: readRestoreRecord,
};

export const restoreRowName = Buffer.alloc(0);
