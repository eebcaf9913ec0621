/**
 * Encodes an idempotency record, for its row in storage and for a split. Integers are big-endian.
 *
 * ```
 * result   u64 log time | digest | result
 * session  u8 255 | u64 log time | u32 sequence number | to the end: u16 position | digest | u32 length | result
 * ```
 */
import { writeU16, writeU32, writeU64 } from '../../base/bytes.ts';
import type { ByteReader } from './byte-reader.ts';
import { dedupDigestBytes } from './idempotency.ts';
import { decodeResult, resultBytes, writeResult } from './result-codec.ts';
import type { IdempotencyRecord, RecordedResult, RememberedResult, SessionRecord } from './types.ts';

/** No log time starts with this byte. */
const sessionTag = 255;

export function encodeIdempotencyRecord(record: IdempotencyRecord): Buffer {
  return 'sequence' in record ? encodeSession(record) : encodeRemembered(record);
}

/** Reads to the end of `fields`. */
export function readIdempotencyRecord(fields: ByteReader): IdempotencyRecord {
  if (fields.peek() === sessionTag) return decodeSession(fields);
  return { at: fields.u64(), digest: fields.bytes(dedupDigestBytes), result: decodeResult(fields.rest()) };
}

function encodeRemembered({ at, digest, result }: RememberedResult): Buffer {
  const fields = Buffer.allocUnsafe(8 + dedupDigestBytes + resultBytes(result));
  writeU64(fields, at, 0);
  fields.set(digest, 8);
  writeResult(fields, 8 + dedupDigestBytes, result);
  return fields;
}

function encodeSession({ at, sequence, results }: SessionRecord): Buffer {
  let bytes = 1 + 8 + 4;
  for (const { result } of results.values()) bytes += 2 + dedupDigestBytes + 4 + resultBytes(result);
  const fields = Buffer.allocUnsafe(bytes);
  fields[0] = sessionTag;
  writeU64(fields, at, 1);
  let end = writeU32(fields, sequence, 9);
  for (const [position, { digest, result }] of results) {
    fields.set(digest, writeU16(fields, position, end));
    const start = end + 2 + dedupDigestBytes + 4;
    end = writeResult(fields, start, result);
    writeU32(fields, end - start, start - 4);
  }
  return fields;
}

function decodeSession(fields: ByteReader): SessionRecord {
  fields.u8();
  const record = { at: fields.u64(), sequence: fields.u32(), results: new Map<number, RecordedResult>() };
  while (!fields.isAtEnd()) {
    const position = fields.u16();
    const digest = fields.bytes(dedupDigestBytes);
    record.results.set(position, { digest, result: decodeResult(fields.bytes(fields.u32())) });
  }
  return record;
}
