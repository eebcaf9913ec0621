/**
 * One page of a listing, for an application that hands the cursor to its own clients.
 *
 * A cursor is `u8 version | checksum | last key`, in base64url. Safety: it is untrusted, and only ever narrows the range
 * that the application asked for. The checksum is no signature; it catches a damaged cursor, or one of another listing.
 * A node's cursor would not do: it shows the namespace's prefix, and released nodes let a forged one leave the range.
 */
import { createHash } from 'node:crypto';
import type { CallLimits } from '../calls/caller.ts';
import { bytesOf } from '../calls/request-parts.ts';
import { invalidArgument } from '../flotilla-error.ts';
import { snapshotListener } from '../library-hooks.ts';
import { clientLimits } from '../limits.ts';
import type { Page, PageOptions } from '../options.ts';
import { withNewSnapshots } from './held-snapshot.ts';
import { partAfter, withoutAfter, type KeyRange } from './key-range.ts';
import { instantNotHeld, PageMoment } from './page-moment.ts';
import { fetchPage, isSetByApplication, prefixOf, type ListingSource, type ScanItem } from './scan.ts';

const cursorVersion = 1;
const headerBytes = 1 + 6;

type PageListing = PageOptions & KeyRange & { readonly keysOnly?: boolean };

export function readPage(source: ListingSource, options: PageListing, limits: CallLimits): Promise<Page<ScanItem>> {
  const read = (): Promise<Page<ScanItem>> => fillPage(source, options, limits);
  return source.snapshot === undefined ? withNewSnapshots(read) : read();
}

async function fillPage(
  { caller, keys, snapshot }: ListingSource,
  options: PageListing,
  limits: CallLimits,
): Promise<Page<ScanItem>> {
  const { limit = clientLimits.pageSizeDefault, marks: mark = false } = options;
  if (!Number.isInteger(limit) || limit < 1 || limit > clientLimits.pageSizeMax) {
    throw invalidArgument(`The limit of a page must be an integer from 1 to ${clientLimits.pageSizeMax}.`);
  }
  const given = options.cursor ?? '';
  const whole = withoutAfter(options);
  const range = keys.range(given === '' ? whole : partAfter(whole, parseCursor(options, given)));
  const isSizeFixed = isSetByApplication(options, 'limit');
  const entries: ScanItem[] = [];
  const marks: string[] = [];
  let cursor: string | undefined;
  const moment = new PageMoment(caller, prefixOf(range), options.consistency, snapshot);
  const onSnapshot = Reflect.get(options, snapshotListener) as ((id: string) => void) | undefined;
  let mayContinue: boolean;
  try {
    // A node ends a page early at its size limit, or among expired keys.
    do {
      const left = limit - entries.length;
      const request = { limit: left, isSizeFixed, cursor, mark, ...moment.request(onSnapshot ? Infinity : left) };
      const page = await fetchPage(caller, range, request, limits);
      entries.push(...page.items.map((item) => keys.stripItem(item)));
      if (page.mark !== undefined) marks.push(page.mark);
      cursor = page.cursor;
      mayContinue = moment.take(page);
    } while (cursor !== undefined && entries.length < (onSnapshot ? 1 : limit) && mayContinue);
    if (onSnapshot !== undefined && cursor !== undefined) moment.handOver(onSnapshot);
  } finally {
    moment.end();
  }

  const last = entries.at(-1);
  if (cursor !== undefined && last === undefined) throw instantNotHeld(0);
  const next = cursor === undefined || last === undefined ? undefined : formatCursor(options, bytesOf(last.key, 'key'));
  return mark ? { entries, cursor: next, marks } : { entries, cursor: next };
}

export function formatCursor(range: KeyRange, key: Buffer): string {
  const { prefix = '', start = '', end, delimiter = '', reverse = false } = range;
  const parts = [prefix, start, end, delimiter, key].map((part) => part && Buffer.from(part).toString('hex'));
  const checksum = createHash('sha256')
    .update(JSON.stringify([reverse, ...parts]))
    .digest();
  return Buffer.concat([Buffer.of(cursorVersion), checksum.subarray(0, headerBytes - 1), key]).toString('base64url');
}

/** Returns the last key of the previous page. */
export function parseCursor(range: KeyRange, cursor: string): Buffer {
  const key = Buffer.from(cursor, 'base64url').subarray(headerBytes);
  if (key.length > 0 && formatCursor(range, key) === cursor) return key;
  throw invalidArgument(
    "Invalid cursor. Pass the previous page's cursor unchanged, with the same prefix, start, end, delimiter and reverse.",
  );
}
