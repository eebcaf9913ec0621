import { ByteWriter } from '../../core/kv/byte-writer.ts';
import { readRangeRecord, writeRangeRecord, type RangeRecord } from '../../core/kv/range-record.ts';
import type { SystemTable } from './system-table.ts';

/** Has at most one row: the partition's range. Written only at feature level 5. */
export const rangeTable: SystemTable<RangeRecord> = {
  name: 'range',
  prefix: Buffer.of(4, 16),
  encode: (record) => writeRangeRecord(new ByteWriter(), record).finish(),
  decode: readRangeRecord,
};

export const rangeRowName = Buffer.alloc(0);
