/**
 * A scan page in binary form, for clients that ask for it with `Accept`. Unlike JSON, it needs no escaping, base64 or
 * conversion between text and bytes. Integers are big-endian.
 *
 * ```
 * u32 length | JSON of the page without `items` | u32 number of items | the items
 *
 * item: u32 key length | u32 value length | u32 content type length | u32 generation | u64 revision |
 *       u64 expiry time | u64 TTL | u8 leased | key | value | content type
 * ```
 */
import { readU32, readU64, writeU32, writeU64 } from '../base/bytes.ts';
import type { ResponseBody } from './schemas.ts';

export const binaryPageType = 'application/vnd.flotilla.page';

export interface BinaryPage<Bytes extends Uint8Array = Buffer> {
  readonly fields: Omit<ResponseBody<'scan'> & ResponseBody<'snapshotItems'>, 'items'>;
  readonly items: readonly BinaryItem<Bytes>[];
}

/** A field that the JSON form omits is empty, 0 or false. */
export interface BinaryItem<Bytes extends Uint8Array = Buffer> {
  readonly key: Bytes;
  readonly value: Bytes;
  readonly contentType: string;
  readonly generation: number;
  readonly revision: number;
  /** Unix time in ms. */
  readonly expiresAtMs: number;
  readonly ttlMs: number;
  readonly leased: boolean;
}

/** The offsets of an item's fields. */
const Field = {
  keyBytes: 0,
  valueBytes: 4,
  typeBytes: 8,
  generation: 12,
  revision: 16,
  expiresAt: 24,
  ttl: 32,
  leased: 40,
} as const;
const itemHeadBytes = 41;

export function encodeBinaryPage(fields: object, items: readonly BinaryItem<Uint8Array>[]): Buffer {
  const json = Buffer.from(JSON.stringify(fields));
  let length = 4 + json.length + 4;
  for (const { key, value, contentType } of items) {
    length += itemHeadBytes + key.length + value.length + bytesOfType(contentType);
  }
  const body = Buffer.allocUnsafe(length);
  body.set(json, writeU32(body, json.length, 0));
  let at = writeU32(body, items.length, 4 + json.length);
  for (const item of items) at = writeItem(body, at, item);
  return body;
}

function writeItem(body: Buffer, at: number, item: BinaryItem<Uint8Array>): number {
  const { key, value, contentType } = item;
  const typeBytes = bytesOfType(contentType);
  writeU32(body, key.length, at + Field.keyBytes);
  writeU32(body, value.length, at + Field.valueBytes);
  writeU32(body, typeBytes, at + Field.typeBytes);
  writeU32(body, item.generation, at + Field.generation);
  writeU64(body, item.revision, at + Field.revision);
  writeU64(body, item.expiresAtMs, at + Field.expiresAt);
  writeU64(body, item.ttlMs, at + Field.ttl);
  body[at + Field.leased] = Number(item.leased);
  const valueAt = at + itemHeadBytes + key.length;
  const typeAt = valueAt + value.length;
  body.set(key, at + itemHeadBytes);
  body.set(value, valueAt);
  if (typeBytes > 0) body.write(contentType, typeAt);
  return typeAt + typeBytes;
}

function bytesOfType(contentType: string): number {
  return contentType === '' ? 0 : Buffer.byteLength(contentType);
}

/** Keys and values are views of `body`. Undefined unless it is exactly one page. */
export function decodeBinaryPage(body: Buffer): BinaryPage | undefined {
  try {
    let at = 4 + readU32(body, 0);
    const fields: unknown = JSON.parse(body.subarray(4, at).toString());
    const count = readU32(body, at);
    const items: BinaryItem[] = [];
    for (at += 4; items.length < count;) at = readItem(body, at, items);
    return at === body.length && typeof fields === 'object' && fields !== null ? { fields, items } : undefined;
  } catch (error) {
    // A length points outside the body, or the fields are not JSON.
    if (error instanceof RangeError || error instanceof SyntaxError) return undefined;
    throw error;
  }
}

function readItem(body: Buffer, at: number, items: BinaryItem[]): number {
  const keyAt = at + itemHeadBytes;
  const valueAt = keyAt + readU32(body, at + Field.keyBytes);
  const typeAt = valueAt + readU32(body, at + Field.valueBytes);
  const end = typeAt + readU32(body, at + Field.typeBytes);
  items.push({
    key: body.subarray(keyAt, valueAt),
    value: body.subarray(valueAt, typeAt),
    contentType: end === typeAt ? '' : body.subarray(typeAt, end).toString(),
    generation: readU32(body, at + Field.generation),
    revision: readU64(body, at + Field.revision),
    expiresAtMs: readU64(body, at + Field.expiresAt),
    ttlMs: readU64(body, at + Field.ttl),
    leased: body[at + Field.leased] === 1,
  });
  return end;
}
