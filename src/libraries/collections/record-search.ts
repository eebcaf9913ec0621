/**
 * Answers a lookup from the records alone, for an index of 0.9 that lacks the records without a later field. It computes
 * the entries that each record would have, so it returns the same records in the same order as a complete index.
 */
import type { Page, ScanEntry } from '../../client/connect.ts';
import { maybeJson } from '../common/json.ts';
import type { StoredRecord } from './definition.ts';
import { compareKeys, isInRange, type CollectionKeyRange, type IndexKeys, type RecordKeys } from './layout.ts';

export interface RecordSearch {
  readonly records: RecordKeys;
  readonly index: IndexKeys;
  readonly range: CollectionKeyRange;
  readonly reverse: boolean;
  /** Scans all records. */
  readonly scan: () => AsyncIterable<ScanEntry>;
}

interface Match extends StoredRecord {
  readonly entry: string;
}

/** No cursor of the store begins with it. The rest is the last entry of the page. */
const cursorMark = '~';

export function isSearchCursor(cursor: unknown): cursor is string {
  return typeof cursor === 'string' && cursor.startsWith(cursorMark);
}

/** Returns the first `limit` records after the cursor, and holds at most twice as many meanwhile. */
export async function searchPage(search: RecordSearch, limit: number, cursor?: string): Promise<Page<StoredRecord>> {
  const after = cursor === undefined ? undefined : Buffer.from(cursor.slice(cursorMark.length), 'base64url').toString();
  const order = (one: string, other: string): number => (search.reverse ? -1 : 1) * compareKeys(one, other);
  const firstOf = (all: Match[]): Match[] => all.sort((one, other) => order(one.entry, other.entry)).slice(0, limit);
  let found: Match[] = [];
  let count = 0;
  for await (const match of matchesOf(search)) {
    if (after !== undefined && order(match.entry, after) <= 0) continue;
    count += 1;
    if (found.push(match) > 2 * limit) found = firstOf(found);
  }
  const entries = firstOf(found);
  const last = count > limit ? entries.at(-1) : undefined;
  return { entries, cursor: last && cursorMark + Buffer.from(last.entry).toString('base64url') };
}

export async function searchCount(search: RecordSearch): Promise<number> {
  let count = 0;
  for await (const _ of matchesOf(search)) count += 1;
  return count;
}

/** A listing returns a record at the first of its entries that it meets. That needs no state, so it holds across pages. */
export function listedEntryOf(
  index: IndexKeys,
  { id, text }: StoredRecord,
  { range, reverse }: Pick<RecordSearch, 'range' | 'reverse'>,
): string | undefined {
  const entries = index.entriesOf(id, maybeJson(text)).filter((entry) => isInRange(range, entry));
  return entries.sort(compareKeys).at(reverse ? -1 : 0);
}

async function* matchesOf(search: RecordSearch): AsyncGenerator<Match, void> {
  const { records, index } = search;
  for await (const { keyText, text, etag } of search.scan()) {
    if (!records.isKey(keyText)) continue;
    const record = { id: records.idOf(keyText), text: text(), source: { etag } };
    const entry = listedEntryOf(index, record, search);
    if (entry !== undefined) yield { ...record, entry };
  }
}
