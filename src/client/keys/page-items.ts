/** Turns the response to a scan request into the items that the application sees. */
import { isUtf8 } from 'node:buffer';
import { binaryPageType, decodeBinaryPage, type BinaryItem, type BinaryPage } from '../../api/binary-page.ts';
import { formatETag } from '../../api/etag.ts';
import { copyOfBytes } from '../../base/bytes.ts';
import type { CallResult } from '../calls/caller.ts';
import { FlotillaError } from '../flotilla-error.ts';
import type { ScanEntry, ScanFolder, ScanKey, ScanOptions } from '../options.ts';
import { contentOf, keyOf, withJson } from './values.ts';

type PageShape = Pick<ScanOptions, 'reverse' | 'metadata'> & { readonly keysOnly?: boolean };

export type ScanItem = ScanKey | ScanEntry | ScanFolder;

/** Items are built on demand, so a scan can request the next page before it does that work. */
export interface ReceivedPage {
  readonly length: number;
  readonly itemAt: (position: number) => ScanItem;
  /** The node's cursor. Undefined after the last page. */
  readonly cursor: string | undefined;
  readonly mark: string | undefined;
  /** The id with which to request the next page. */
  readonly snapshot: string | undefined;
  readonly isInstant: boolean;
  /** The size of the response. */
  readonly bytes: number;
}

export function decodePage(response: CallResult, shape: PageShape): ReceivedPage {
  const page = binaryPageOf(response);
  const { cursor, mark, snapshot, prefixes = [] } = page.fields;
  const { length } = page.items;
  const entryAt = (at: number): ScanItem => entryOf(page.items[at] as BinaryItem, shape);
  const bytes = response.body.length;
  const isInstant = response.headers['flotilla-scan'] === 'snapshot';
  if (prefixes.length === 0) return { length, itemAt: entryAt, cursor, mark, snapshot, isInstant, bytes };
  const entries = Array.from({ length }, (_, at) => entryAt(at));
  const items = withFolders(entries, prefixes, shape);
  return { length: items.length, itemAt: (at) => items[at] as ScanItem, cursor, mark, snapshot, isInstant, bytes };
}

export function binaryPageOf(response: CallResult): BinaryPage {
  const isBinary = response.headers['content-type']?.startsWith(binaryPageType) === true;
  const page = isBinary ? decodeBinaryPage(response.body) : undefined;
  if (page === undefined) throw unexpectedPage('The page is malformed. Check whether a proxy is modifying responses.');
  return page;
}

export function unexpectedPage(detail: string): FlotillaError {
  return new FlotillaError({ code: 'unexpected_answer', detail, outcome: 'not_applied', retryable: false });
}

/** A page lists its keys and its folders separately. This merges them in key order. */
function withFolders(
  entries: ScanItem[],
  prefixes: NonNullable<BinaryPage['fields']['prefixes']>,
  { reverse = false }: PageShape,
): ScanItem[] {
  const folders = prefixes.map(({ prefix, prefixBase64 = '' }): ScanFolder => {
    return withJson({ ...keyOf(prefix === undefined ? { keyBase64: prefixBase64 } : { key: prefix }), folder: true });
  });
  return [...entries, ...folders]
    .map((item) => ({ item, bytes: Buffer.from(item.key) }))
    .sort((one, other) => one.bytes.compare(other.bytes) * (reverse ? -1 : 1))
    .map(({ item }) => item);
}

/** Keys and values are copied, so that an entry does not keep its whole page in memory. */
function entryOf(item: BinaryItem, { keysOnly = false, metadata = false }: PageShape): ScanKey | ScanEntry {
  const { revision, contentType, ttlMs, leased } = item;
  const keyText = item.key.toString();
  // Decoding replaces every invalid sequence with this character.
  const key = !keyText.includes('\ufffd') || isUtf8(item.key) ? keyText : Buffer.from(item.key);
  const etag = formatETag(item.generation, revision);
  const expiresAt = item.expiresAtMs === 0 ? undefined : new Date(item.expiresAtMs);
  if (!keysOnly && !metadata) {
    // The usual entry is one literal, because adding properties to an object costs several times as much.
    const { value, text, json } = contentOf(copyOfBytes(item.value));
    return withJson({ key, keyText, revision, etag, expiresAt, value, text, json });
  }
  const entry: ScanKey = { key, keyText, revision, etag, expiresAt };
  if (metadata) {
    const shown = { contentType: contentType || 'application/octet-stream', ttlMs: ttlMs || undefined, leased };
    Object.assign(entry, { metadata: shown });
  }
  return withJson(keysOnly ? entry : Object.assign(entry, contentOf(copyOfBytes(item.value))));
}
