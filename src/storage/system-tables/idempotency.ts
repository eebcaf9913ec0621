/** The results of writes that had an idempotency key, by request name. The sweeper finds old ones by time. */
import { writeBytes, writeU64 } from '../../base/bytes.ts';
import { dedupDigestBytes } from '../../kv/idempotency.ts';
import { decodeResult, encodeResult } from '../../kv/result-codec.ts';
import type { RememberedResult } from '../../kv/types.ts';
import type { SystemTable } from './system-table.ts';

/** u64 log time, request digest */
const headerBytes = 8 + dedupDigestBytes;

export const idempotencyTable: SystemTable<RememberedResult> = {
  name: 'idempotency',
  prefix: Buffer.of(0),
  counter: 'remembered',
  timeIndex: { prefix: Buffer.of(1), timeOf: ({ at }) => at },
  encode({ at, digest, result }) {
    const encoded = encodeResult(result);
    const fields = Buffer.allocUnsafe(headerBytes + encoded.length);
    writeU64(fields, at, 0);
    writeBytes(fields, digest, 8);
    writeBytes(fields, encoded, headerBytes);
    return fields;
  },
  decode: (fields) => ({
    at: fields.u64(),
    digest: fields.bytes(dedupDigestBytes),
    result: decodeResult(fields.rest()),
  }),
};
