/** Fetches the pages of a scan, each when the consumer has finished the previous one. */
import type { ResponseBody } from '../../api/schemas.ts';
import { abortedRefusal } from '../calls/abort.ts';
import { jsonOf } from '../calls/responses.ts';
import type { Caller, CallLimits } from '../calls/caller.ts';
import { FlotillaError, invalidArgument } from '../flotilla-error.ts';
import { clientLimits } from '../limits.ts';
import type { Key, ScanEntry, ScanFolder, ScanKey, ScanOptions } from '../options.ts';
import { bytesOf, jsonBytes } from '../calls/request-parts.ts';
import { keyOf, valueOf } from './values.ts';

type JsonPage = ResponseBody<'scan'>;
type JsonItem = JsonPage['items'][number];
type Options = ScanOptions & { readonly keysOnly?: boolean; readonly delimiter?: Key };
type Item = ScanKey | ScanEntry | ScanFolder;

export async function* scanPages(
  caller: Caller,
  options: Options,
  limits: CallLimits,
): AsyncGenerator<Item, void, undefined> {
  const { limit = Infinity } = options;
  const query = rangeQuery(options);
  const pageSize = checkedPageSize(options);
  let left = limit;
  let cursor: string | undefined;
  while (left > 0) {
    query.set('limit', String(Math.min(left, pageSize)));
    if (cursor !== undefined) query.set('cursor', cursor);
    const response = await caller
      .call({ method: 'GET', path: `/v1/kv?${query.toString()}`, ...limits })
      .catch(explainOldNode);
    const page = jsonOf(response, 'not_applied') as JsonPage;
    const items = itemsOf(page, options);
    for (const item of items.slice(0, left)) {
      if (limits.signal?.aborted === true) throw new FlotillaError(abortedRefusal(limits.signal));
      yield item;
    }
    left -= items.length;
    cursor = page.cursor;
    if (cursor === undefined) return;
  }
}

/** A node of an earlier version names the query parameter that it does not know. */
function explainOldNode(error: unknown): never {
  const unknown = error instanceof FlotillaError && /query parameter "(delimiter|metadata)/.exec(error.message)?.[1];
  if (typeof unknown !== 'string') throw error;
  const detail =
    unknown === 'delimiter'
      ? 'The node runs an older version that cannot list folders. Upgrade it, or scan without a delimiter.'
      : 'The node runs an older version whose scans have no metadata. Upgrade it, or read the keys with getMany.';
  throw new FlotillaError({
    code: 'feature_not_enabled',
    detail,
    outcome: 'not_applied',
    retryable: false,
    cause: error,
  });
}

function rangeQuery(options: Options): URLSearchParams {
  const { prefix, start, end, delimiter, reverse = false, keysOnly = false, metadata = false } = options;
  const query = new URLSearchParams();
  for (const [name, key] of Object.entries({ prefix, start, end, delimiter })) {
    if (key === undefined) continue;
    for (const [field, text] of Object.entries(jsonBytes(name, bytesOf(key, name)))) query.set(field, text);
  }
  if (reverse) query.set('reverse', 'true');
  if (keysOnly) query.set('keys_only', 'true');
  if (metadata) query.set('metadata', 'true');
  return query;
}

function checkedPageSize({ pageSize, limit = 1, keysOnly = false }: Options): number {
  const { pageSizeDefault, keysPageSizeDefault, pageSizeMax } = clientLimits;
  const size = pageSize ?? (keysOnly ? keysPageSizeDefault : pageSizeDefault);
  if (!Number.isInteger(size) || size < 1 || size > pageSizeMax) {
    throw invalidArgument(`pageSize must be an integer from 1 to ${pageSizeMax}.`);
  }
  if (!Number.isInteger(limit) && limit !== Infinity) throw invalidArgument('limit must be an integer.');
  return size;
}

/** A page lists its keys and its folders separately. This merges them in key order. */
function itemsOf({ items, prefixes = [] }: JsonPage, options: Options): Item[] {
  const { reverse = false } = options;
  const entries = items.map((item) => entryOf(item, options));
  if (prefixes.length === 0) return entries;
  const folders = prefixes.map(({ prefix, prefixBase64 = '' }): ScanFolder => {
    return { ...keyOf(prefix === undefined ? { keyBase64: prefixBase64 } : { key: prefix }), folder: true };
  });
  return [...entries, ...folders]
    .map((item) => ({ item, bytes: Buffer.from(item.key) }))
    .sort((one, other) => one.bytes.compare(other.bytes) * (reverse ? -1 : 1))
    .map(({ item }) => item);
}

function entryOf(item: JsonItem, { keysOnly = false, metadata = false }: Options): ScanKey | ScanEntry {
  const { revision, etag, contentType = 'application/octet-stream', ttlMs, leased = false } = item;
  const expiresAt = item.expiresAt === undefined ? undefined : new Date(item.expiresAt);
  const plain: ScanKey = { ...keyOf(item), revision, etag, expiresAt };
  const found = metadata ? { ...plain, metadata: { contentType, ttlMs, leased } } : plain;
  return keysOnly ? found : { ...found, ...valueOf(item) };
}
