/**
 * The records that make writes exactly-once: results by idempotency key, and client sessions (`core/kv/sessions.ts`).
 * The sweeper finds old ones by time. `core/kv/idempotency-codec.ts` has the rows.
 */
import { writeU64 } from '../../base/bytes.ts';
import { encodeIdempotencyRecord, readIdempotencyRecord } from '../../core/kv/idempotency-codec.ts';
import { isSessionName } from '../../core/kv/sessions.ts';
import type { IdempotencyRecord } from '../../core/kv/types.ts';
import type { SystemTable } from './system-table.ts';

export const idempotencyTable: SystemTable<IdempotencyRecord> = {
  name: 'idempotency',
  prefix: Buffer.of(0),
  counter: 'remembered',
  timeIndex: { prefix: Buffer.of(1), timeOf: ({ at }) => at },
  isHot: isSessionName,
  encode: encodeIdempotencyRecord,
  decode: readIdempotencyRecord,
};

/** Has at most one row, a u64: the latest issue time of any session whose record was removed. */
export const sessionHorizonTable: SystemTable<number> = {
  name: 'session horizon',
  prefix: Buffer.of(4, 0),
  encode(horizon) {
    const fields = Buffer.allocUnsafe(8);
    writeU64(fields, horizon, 0);
    return fields;
  },
  decode: (fields) => fields.u64(),
};

export const sessionHorizonName = Buffer.alloc(0);
