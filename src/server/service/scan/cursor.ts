/**
 * A scan cursor holds a version, a digest of its query and the last key returned. It refers to no server state, so it
 * works on any node and never expires.
 */
import { createHash } from 'node:crypto';
import { afterFolder, afterKey, folderOf, isEmptyRange } from '../../../core/kv/folders.ts';
import { isWithin } from '../../../core/kv/key-bounds.ts';
import { refusal, type Refusal } from '../refusal.ts';
import type { DeliveredPage } from './page.ts';
import type { ScanQuery } from './merge.ts';

const cursorVersion = 1;
/** Continues inside a folder that is not listed yet. */
const withinFolderVersion = 2;
const digestBytes = 8;

const invalidCursor = refusal(
  'invalid_request',
  "Invalid cursor. Pass the previous page's cursor unchanged, or omit it to restart the scan.",
);

/** The cursor that continues `query` after `key`, and after its folder if it is in one. */
export function formatScanCursor(query: ScanQuery, key: Uint8Array): string {
  return encode(cursorVersion, query, key);
}

/** The cursor that continues `query` after a page of it. Undefined after the last page. */
export function formatPageCursor(query: ScanQuery, { items, more, passed }: DeliveredPage): string | undefined {
  if (passed !== undefined) {
    return encode(folderOf(passed, query.folding) === undefined ? cursorVersion : withinFolderVersion, query, passed);
  }
  const last = more ? items.at(-1) : undefined;
  return last && formatScanCursor(query, last.folder ?? last.key);
}

/** The part of `query` after the cursor. Safety: the digest is no secret, so a cursor must not widen the range. */
export function resumeScan(query: ScanQuery, cursor: string): ScanQuery | Refusal {
  const bytes = Buffer.from(cursor, 'base64url');
  const key = bytes.subarray(1 + digestBytes);
  const isKnown = bytes[0] === cursorVersion || (bytes[0] === withinFolderVersion && query.folding !== undefined);
  if (bytes.toString('base64url') !== cursor || !isKnown || key.length === 0) return invalidCursor;
  if (!bytes.subarray(1, 1 + digestBytes).equals(digestOf(query))) {
    const detail =
      'The cursor belongs to another scan: send it with the same prefix, start, end, delimiter and reverse.';
    return refusal('invalid_request', detail);
  }
  const folder = bytes[0] === cursorVersion ? folderOf(key, query.folding) : undefined;
  const rest = folder === undefined ? afterKey(query, key) : afterFolder(query, folder);
  return isWithin(rest, query) ? rest : isEmptyRange(rest) ? { ...query, to: query.from } : invalidCursor;
}

/** The part of `query` after `key`, and after its folder if it is in one. The key may lie outside the range. */
export function startAfter(query: ScanQuery, key: Buffer): ScanQuery {
  const folder = folderOf(key, query.folding);
  const rest = folder === undefined ? afterKey(query, key) : afterFolder(query, folder);
  if (isEmptyRange(rest)) return { ...query, to: query.from };
  return isWithin(rest, query) ? rest : query;
}

function encode(version: number, query: ScanQuery, key: Uint8Array): string {
  return Buffer.concat([Buffer.of(version), digestOf(query), key]).toString('base64url');
}

function digestOf({ from, to, reverse, folding }: ScanQuery): Buffer {
  const parts = [String(reverse), from.toString('hex'), to?.toString('hex') ?? '-'];
  if (folding !== undefined) parts.push(Buffer.from(folding.delimiter).toString('hex'), String(folding.prefixBytes));
  return createHash('sha256').update(parts.join(' ')).digest().subarray(0, digestBytes);
}
