/** Fetches the pages of a scan, each when the consumer has finished the previous one. */
import { isUtf8 } from 'node:buffer';
import { binaryPageType, decodeBinaryPage, type BinaryItem } from '../../api/binary-page.ts';
import { formatETag } from '../../api/etag.ts';
import type { ResponseBody } from '../../api/schemas.ts';
import { prefixEnd } from '../../base/bytes.ts';
import { abortedRefusal } from '../abort.ts';
import { explainOldNode } from '../calls/old-nodes.ts';
import { jsonOf } from '../calls/responses.ts';
import type { Caller, CallLimits, CallResult } from '../calls/caller.ts';
import { FlotillaError, invalidArgument } from '../flotilla-error.ts';
import { clientLimits } from '../limits.ts';
import type { KeyRange } from './key-range.ts';
import type { ScanEntry, ScanFolder, ScanKey, ScanOptions } from '../options.ts';
import { bytesOf, jsonBytes } from '../calls/request-parts.ts';
import { contentOf, keyOf, valueOf, withJson } from './values.ts';

type JsonPage = ResponseBody<'scan'>;
type JsonItem = JsonPage['items'][number];

/** Without `after`, which `withoutAfter` has replaced. */
export type Listing = ScanOptions & KeyRange & { readonly keysOnly?: boolean };
export type ScanItem = ScanKey | ScanEntry | ScanFolder;

export interface PageRequest {
  readonly limit: number;
  readonly cursor?: string | undefined;
  readonly mark?: boolean;
}

export interface FetchedPage {
  readonly items: readonly ScanItem[];
  /** The node's cursor. Undefined after the last page. */
  readonly cursor: string | undefined;
  readonly mark: string | undefined;
  /** The size of the response. */
  readonly bytes: number;
}

/** Nodes before version 0.4 respond with JSON. */
const pageHeaders = { Accept: `${binaryPageType}, application/json` };

export async function* scanPages(
  caller: Caller,
  options: Listing,
  limits: CallLimits,
): AsyncGenerator<ScanItem, void, undefined> {
  const firstSize = checkedPageSize(options);
  let pageSize = firstSize;
  let mayGrow = options.pageSize === undefined;
  let left = options.limit ?? Infinity;
  let cursor: string | undefined;
  while (left > 0) {
    let page: FetchedPage;
    try {
      page = await fetchPage(caller, options, { limit: Math.min(left, pageSize), cursor }, limits);
    } catch (error) {
      // The node's `limits.scanKeysMax` may be below the grown size.
      if (pageSize === firstSize || !(error instanceof FlotillaError) || error.code !== 'invalid_request') throw error;
      pageSize = firstSize;
      mayGrow = false;
      continue;
    }
    const { items } = page;
    cursor = page.cursor;
    // Safety: a second page would show another moment.
    if (options.consistency === 'snapshot' && cursor !== undefined && items.length < left) {
      throw snapshotTooLarge(items.length);
    }
    for (const item of items.slice(0, left)) {
      if (limits.signal?.aborted === true) throw new FlotillaError(abortedRefusal(limits.signal));
      yield item;
    }
    left -= items.length;
    if (cursor === undefined) return;
    if (mayGrow) pageSize = Math.max(firstSize, grownSize(page));
  }
}

/** Most of a small page's cost is its request. Doubling bounds what a consumer that stops early has read in vain. */
function grownSize({ items, bytes }: FetchedPage): number {
  const { grownPageSizeMax, grownPageBytesMax } = clientLimits;
  return Math.min(2 * items.length, grownPageSizeMax, Math.floor((items.length * grownPageBytesMax) / bytes));
}

/** Sends one request. Keys are stored keys. */
export async function fetchPage(
  caller: Caller,
  options: Listing,
  request: PageRequest,
  limits: CallLimits,
): Promise<FetchedPage> {
  const query = rangeQuery(options);
  query.set('limit', String(request.limit));
  if (request.cursor !== undefined) query.set('cursor', request.cursor);
  if (request.mark === true) query.set('mark', 'true');
  let response: CallResult;
  try {
    const path = `/v1/kv?${query.toString()}`;
    response = await caller.call({ method: 'GET', path, headers: pageHeaders, prefix: prefixOf(options), ...limits });
  } catch (error) {
    const shorter = withShorterBound(options, error);
    return shorter === undefined ? explainOldNode(error) : fetchPage(caller, shorter, request, limits);
  }
  const { fields: page, entries } = decodePage(response, options);
  if (request.mark === true && page.mark === undefined) {
    throw unexpectedPage('The scan returned no mark. Check that no proxy drops the query parameter "mark".');
  }
  const items = withFolders(entries, page.prefixes, options);
  return { items, cursor: page.cursor, mark: page.mark, bytes: response.body.length };
}

function decodePage(response: CallResult, options: Listing): { fields: Omit<JsonPage, 'items'>; entries: ScanItem[] } {
  if (response.headers['content-type']?.startsWith(binaryPageType) !== true) {
    const page = jsonOf(response, 'not_applied') as JsonPage;
    return { fields: page, entries: page.items.map((item) => entryOf(item, options)) };
  }
  const page = decodeBinaryPage(response.body);
  if (page === undefined) throw unexpectedPage('The page is malformed. Check whether a proxy is modifying responses.');
  return { fields: page.fields, entries: page.items.map((item) => entryOfBinary(item, options)) };
}

function unexpectedPage(detail: string): FlotillaError {
  return new FlotillaError({ code: 'unexpected_answer', detail, outcome: 'not_applied', retryable: false });
}

export function snapshotTooLarge(items: number): FlotillaError {
  const detail =
    `A snapshot is a single page, and this one ended after ${items} items with more to follow. ` +
    'Narrow the range, set a limit, or list only the keys.';
  return new FlotillaError({ code: 'value_too_large', detail, outcome: 'not_applied', retryable: false });
}

/**
 * The bound after a key of the greatest allowed length is one byte too long for a node. No key lies between it and the
 * end of that key's prefix, which therefore selects the same keys. Undefined for any other error.
 */
export function withShorterBound(options: Listing, error: unknown): Listing | undefined {
  if (!(error instanceof FlotillaError) || error.code !== 'invalid_key') return undefined;
  // Nodes before version 0.3 have the limit only in the text.
  const bytesMax = error.keyBytesMax ?? Number(/^(?:start|end) has \d+ bytes; at most (\d+)/.exec(error.detail)?.[1]);
  const name = (['start', 'end'] as const).find((one) => bytesOf(options[one] ?? '', one).length > bytesMax);
  if (name === undefined) return undefined;
  const { [name]: given = '', ...unbounded } = options;
  const bound = bytesOf(given, name);
  if (bound.length !== bytesMax + 1 || bound.at(-1) !== 0) return undefined;
  const next = prefixEnd(bound.subarray(0, -1));
  if (next !== undefined) return { ...options, [name]: next };
  return name === 'end' ? unbounded : { ...unbounded, end: '' };
}

export function rangeQuery(options: Listing): URLSearchParams {
  const { prefix, start, end, delimiter, reverse = false, keysOnly = false, metadata = false } = options;
  const query = new URLSearchParams();
  for (const [name, key] of Object.entries({ prefix, start, end, delimiter })) {
    if (key === undefined) continue;
    for (const [field, text] of Object.entries(jsonBytes(name, bytesOf(key, name)))) query.set(field, text);
  }
  if (reverse) query.set('reverse', 'true');
  if (keysOnly) query.set('keys_only', 'true');
  if (metadata) query.set('metadata', 'true');
  if (options.consistency === 'snapshot') query.set('consistency', 'snapshot');
  return query;
}

export function prefixOf({ prefix = '' }: Pick<Listing, 'prefix'>): Uint8Array {
  return bytesOf(prefix, 'prefix');
}

export function checkedPageSize({ pageSize, limit = 1, keysOnly = false, consistency }: Listing): number {
  const { pageSizeDefault, keysPageSizeDefault, pageSizeMax } = clientLimits;
  const size =
    pageSize ?? (consistency === 'snapshot' ? pageSizeMax : keysOnly ? keysPageSizeDefault : pageSizeDefault);
  if (!Number.isInteger(size) || size < 1 || size > pageSizeMax) {
    throw invalidArgument(`pageSize must be an integer from 1 to ${pageSizeMax}.`);
  }
  if (!Number.isInteger(limit) && limit !== Infinity) throw invalidArgument('limit must be an integer.');
  return size;
}

/** A page lists its keys and its folders separately. This merges them in key order. */
function withFolders(
  entries: ScanItem[],
  prefixes: JsonPage['prefixes'] = [],
  { reverse = false }: Listing,
): ScanItem[] {
  if (prefixes.length === 0) return entries;
  const folders = prefixes.map(({ prefix, prefixBase64 = '' }): ScanFolder => {
    return withJson({ ...keyOf(prefix === undefined ? { keyBase64: prefixBase64 } : { key: prefix }), folder: true });
  });
  return [...entries, ...folders]
    .map((item) => ({ item, bytes: Buffer.from(item.key) }))
    .sort((one, other) => one.bytes.compare(other.bytes) * (reverse ? -1 : 1))
    .map(({ item }) => item);
}

function entryOf(item: JsonItem, { keysOnly = false, metadata = false }: Listing): ScanKey | ScanEntry {
  const { revision, etag, contentType = 'application/octet-stream', ttlMs, leased = false } = item;
  const expiresAt = item.expiresAt === undefined ? undefined : new Date(item.expiresAt);
  // Spreading these parts into new objects took a third of the client's time for a listing.
  const entry: ScanKey = Object.assign(keyOf(item), { revision, etag, expiresAt });
  if (metadata) Object.assign(entry, { metadata: { contentType, ttlMs, leased } });
  return withJson(keysOnly ? entry : Object.assign(entry, valueOf(item)));
}

/** Keys and values are copied, so that an entry does not keep its whole page in memory. */
function entryOfBinary(item: BinaryItem, { keysOnly = false, metadata = false }: Listing): ScanKey | ScanEntry {
  const { revision, contentType, ttlMs, leased } = item;
  const keyText = item.key.toString();
  // Decoding replaces every invalid sequence with this character.
  const key = !keyText.includes('\ufffd') || isUtf8(item.key) ? keyText : Buffer.from(item.key);
  const etag = formatETag(item.generation, revision);
  const expiresAt = item.expiresAtMs === 0 ? undefined : new Date(item.expiresAtMs);
  const entry: ScanKey = { key, keyText, revision, etag, expiresAt };
  if (metadata) {
    const shown = { contentType: contentType || 'application/octet-stream', ttlMs: ttlMs || undefined, leased };
    Object.assign(entry, { metadata: shown });
  }
  return withJson(keysOnly ? entry : Object.assign(entry, contentOf(Buffer.from(item.value))));
}
