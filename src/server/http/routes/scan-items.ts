/** The keys of a scan or of a snapshot, in JSON and in a binary page. */
import type { BinaryItem } from '../../../api/binary-page.ts';
import { formatETag } from '../../../api/etag.ts';
import type { ScanItem, ScanQuery } from '../../service/scan/merge.ts';
import type { HttpContext } from '../http-context.ts';
import { asText } from '../parse/utf8.ts';

type ItemShape = Pick<ScanQuery, 'keysOnly' | 'metadata'>;

const noBytes = Buffer.alloc(0);

/** Every item has the same properties, so V8 uses one shape. JSON omits the undefined ones. */
export function itemInJson({ kv }: HttpContext, query: ItemShape, item: ScanItem) {
  const { key, record, logTime, leased } = item;
  const { metadata = false } = query;
  const { revision, generation, expiresAt, contentType } = record;
  const name = asText(key);
  const value = query.keysOnly ? undefined : asText(record.value);
  return {
    key: name.text,
    keyBase64: name.base64,
    value: value?.text,
    valueBase64: value?.base64,
    revision,
    etag: formatETag(generation, revision),
    expiresAt: expiresAt === 0 ? undefined : kv.expiryOf(expiresAt, logTime).toISOString(),
    contentType: metadata && contentType !== '' ? contentType : undefined,
    ttlMs: metadata && expiresAt !== 0 ? ttlMsOf(item) : undefined,
    leased,
  };
}

export function binaryItem({ kv }: HttpContext, query: ItemShape, item: ScanItem): BinaryItem<Uint8Array> {
  const { key, record, logTime, leased = false } = item;
  const { metadata = false } = query;
  const { value, revision, generation, expiresAt, contentType } = record;
  return {
    key,
    value: query.keysOnly ? noBytes : value,
    contentType: metadata ? contentType : '',
    generation,
    revision,
    expiresAtMs: expiresAt === 0 ? 0 : kv.expiryOf(expiresAt, logTime).getTime(),
    ttlMs: metadata && expiresAt !== 0 ? ttlMsOf(item) : 0,
    leased,
  };
}

function ttlMsOf({ record, logTime }: ScanItem): number {
  return Math.max(1, Math.ceil(record.expiresAt - logTime));
}
