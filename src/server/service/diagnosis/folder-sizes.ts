/**
 * Sums the keys and bytes under a prefix by folder, one page of a scan for each request. The keys of a folder are
 * contiguous, so only the last folder of a page can be unfinished. The cursor carries its sums to the next request. Each
 * folder is thus reported once and whole, and the largest of all are among the largest of each response.
 */
import { asBuffer, prefixEnd, successor } from '../../../base/bytes.ts';
import { folderOf, isInFolder } from '../../../core/kv/folders.ts';
import type { ServicePorts } from '../backend.ts';
import type { RequestContext } from '../context.ts';
import type { RequestMemory } from '../memory-budget.ts';
import { isRefusal, refusal, type Refusal } from '../refusal.ts';
import { readPage } from '../scan/delivery.ts';
import type { DeliveredPage, PageOutcome } from '../scan/page.ts';

export interface SizesRequest {
  readonly prefix: Buffer;
  /** At least one byte. */
  readonly delimiter: Buffer;
  readonly limit: number;
  readonly cursor: string | undefined;
}

/** A folder, or a key that is in none. */
export interface SizeEntry {
  readonly target: 'key' | 'prefix';
  readonly name: Buffer;
  keys: number;
  bytes: number;
}

export interface Sizes<Entry = SizeEntry> {
  readonly type: 'sizes';
  /** These two cover the keys that this request has read. */
  readonly keys: number;
  readonly bytes: number;
  readonly entries: readonly Entry[];
  readonly cursor: string | undefined;
}

export type SizesFailure = Exclude<PageOutcome, DeliveredPage>;

const pageKeysMax = 10_000;

export async function readSizes(
  ports: ServicePorts,
  request: SizesRequest,
  context: RequestContext,
  memory: RequestMemory,
): Promise<Sizes | SizesFailure> {
  const start = parseCursor(request);
  if (isRefusal(start)) return start;
  const query = { from: start.from, to: prefixEnd(request.prefix), reverse: false, keysOnly: false, sizesOnly: true };
  const page = await readPage(ports, { query, limit: pageKeysMax, mayBeEmpty: true, isBinary: true }, context, memory);
  if (page.type !== 'page') return page;
  const { entries } = start;
  let bytes = 0;
  for (const { key, record, valueBytes = record.value.length } of page.items) {
    if (!contains(entries.at(-1), key)) entries.push(entryOf(key, request));
    const entry = entries.at(-1) as SizeEntry;
    entry.keys += 1;
    entry.bytes += key.length + valueBytes;
    bytes += key.length + valueBytes;
  }
  const last = page.more ? (page.passed ?? page.items.at(-1)?.key) : undefined;
  const unfinished = last !== undefined && contains(entries.at(-1), last) ? entries.pop() : undefined;
  const cursor = last && `${unfinished?.keys ?? 0}.${unfinished?.bytes ?? 0}.${asBuffer(last).toString('base64url')}`;
  entries.sort((one, other) => other.bytes - one.bytes);
  return { type: 'sizes', keys: page.items.length, bytes, entries: entries.slice(0, request.limit), cursor };
}

/** The empty entry to which a key belongs. */
export function entryOf(key: Uint8Array, { prefix, delimiter }: SizesRequest): SizeEntry {
  const folder = folderOf(key, { delimiter, prefixBytes: prefix.length });
  return { target: folder === undefined ? 'key' : 'prefix', name: folder ?? asBuffer(key), keys: 0, bytes: 0 };
}

function contains(entry: SizeEntry | undefined, key: Uint8Array): boolean {
  return entry?.target === 'prefix' && isInFolder(key, entry.name);
}

function parseCursor(request: SizesRequest): { readonly from: Buffer; readonly entries: SizeEntry[] } | Refusal {
  const { prefix, cursor } = request;
  if (cursor === undefined) return { from: prefix, entries: [] };
  const [, keys, bytes, encoded = ''] = /^(\d{1,15})\.(\d{1,15})\.([\w-]+)$/.exec(cursor) ?? [];
  const last = Buffer.from(encoded, 'base64url');
  if (last.length === 0 || !isInFolder(last, prefix)) {
    return refusal('invalid_request', 'The cursor does not belong to this prefix. Omit it to start again.');
  }
  const unfinished = { ...entryOf(last, request), keys: Number(keys), bytes: Number(bytes) };
  return { from: successor(last), entries: unfinished.keys === 0 ? [] : [unfinished] };
}
