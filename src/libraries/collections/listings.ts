/**
 * Lists and counts records, by id or by an index. A call shows one instant.
 *
 * By id, that is the instant of the store's scan. By an index, the entries and their records must agree:
 *
 * - A short listing reads one page of entries with its marks, and then the records in a transaction that compares those
 *   marks. Safety: the transaction reads the records at one instant, at which the page's range was still unchanged.
 * - Any other listing reads both from a snapshot of the collection. So does a short one whose entries keep changing.
 *
 * Each record is still checked against its entry, because an entry can outlive its record. With `consistency: 'latest'`,
 * and in place of a snapshot while a member runs 0.9, that check also omits a record that has changed since.
 */
import { operationsMax, rangesMax } from '../../api/limits.ts';
import { isEventLoopTurnOver, waitForEventLoopTurn } from '../../base/event-loop-turns.ts';
import type { CallOptions, Entry, Page, ScanEntry, Snapshot } from '../../client/connect.ts';
import { hasCode, invalidArgument } from '../../client/flotilla-error.ts';
import { flexibleSize } from '../../client/library-hooks.ts';
import { maybeSnapshot, withSnapshot } from '../common/at-instant.ts';
import { Deadline } from '../common/deadline.ts';
import { latest } from '../common/latest.ts';
import type { BuiltIndex } from './build-state.ts';
import { indexedField } from './declared-fields.ts';
import { maybeItemOf, type CollectionDefinition, type StoredRecord } from './definition.ts';
import { withoutExpired } from './expiry.ts';
import { isAmbiguous } from './fields.ts';
import type { IndexKeys, CollectionKeyRange, Query } from './layout.ts';
import { convertedQuery } from './lookup-values.ts';
import { countCall, listCall, pageCall } from './options.ts';
import { isSearchCursor, listedEntryOf, searchCount, searchPage, type RecordSearch } from './record-search.ts';
import { snapshotReader, type CollectionReader, type Scope } from './scope.ts';
import type { Item, Listings, ListOptions } from './types.ts';

export interface Lookup {
  readonly index: IndexKeys;
  readonly checkBuilt: (call: CallOptions) => Promise<BuiltIndex>;
}

interface ListedCollection<Value = unknown> {
  readonly definition: CollectionDefinition<Value>;
  readonly scope: Scope;
  readonly lookup: Lookup | undefined;
}

interface Selection<Value = unknown> extends ListedCollection<Value> {
  readonly call: CallOptions;
  readonly range: CollectionKeyRange;
  readonly reverse: boolean;
  /** Reads the latest state, or within the transaction. */
  readonly reader: CollectionReader;
  /** The call must find an instant itself. A transaction has its own. */
  readonly needsInstant: boolean;
  /** A record can have several entries in the range. */
  readonly mayRepeat: boolean;
  /** Set if the lookup must read the records instead of the index. */
  readonly search?: RecordSearch | undefined;
}

const recordsPerRead = 100;
/** A longer listing by an index reads more small records at once, because each read takes two round trips. */
const grownRecordsMax = 1000;
const grownCharactersMax = 1024 * 1024;
const keysPerCount = 1000;
/** A snapshot of a busy collection pauses the cluster's writes, so a short listing first tries this often without one. */
const shortAttemptsMax = 3;

export function listings<Value>(
  definition: CollectionDefinition<Value>,
  scope: Scope,
  lookup?: Lookup,
): Listings<Value, Query> {
  const listed = { definition, scope, lookup };
  return {
    async *list(options = {}) {
      const selection = await select(listed, options, listCall(options));
      if (options.limit !== 0) yield* listItems(selection, options);
    },

    async page(options = {}) {
      if (scope.isTransaction) throw invalidArgument('A transaction has no pages. Use list with a limit.');
      const deadline = new Deadline(pageCall(options));
      const page = await readPage(await select(listed, options, deadline.call), options, deadline);
      const items: Item<Value>[] = [];
      for (const record of page.entries) {
        if (isEventLoopTurnOver()) await waitForEventLoopTurn();
        const item = await maybeItemOf(definition, record, options, deadline);
        if (item !== undefined) items.push(item);
      }
      return { entries: items, cursor: page.cursor };
    },

    async count(options = {}) {
      const selection = await select(listed, options, countCall(options));
      const { call, range, needsInstant, search } = selection;
      if (search !== undefined) return searchCount(search);
      if (lookup === undefined && !scope.isTransaction) {
        return definition.store.count({ ...range, ...call, ...(!needsInstant && latest) });
      }
      if (!needsInstant) return countScanned(selection);
      return (
        (await maybeCountShort(selection)) ??
        withSnapshot(definition.store, `${definition.name}/`, call, (snapshot) =>
          countScanned(readingFrom(selection, snapshot, call)),
        )
      );
    },
  };
}

async function select<Value>(
  listed: ListedCollection<Value>,
  query: Query & ListOptions & { readonly cursor?: unknown },
  call: CallOptions,
): Promise<Selection<Value>> {
  const { definition, scope, lookup } = listed;
  const needsInstant = !scope.isTransaction && query.consistency !== 'latest';
  const common = { ...listed, call, reverse: query.reverse ?? false, reader: scope.reader(call), needsInstant };
  if (lookup === undefined) {
    if ('equals' in query) throw invalidArgument('To look up a value, call by(index) first.');
    return { ...common, range: definition.records.rangeOf(query), mayRepeat: false };
  }
  const { index } = lookup;
  const { nextField, openFields } = index.select(query);
  const deadline = new Deadline(call);
  const { hasAbsent } = await lookup.checkBuilt(call);
  const range = index.rangeOf(await deadline.wait(convertedQuery(definition, index, query, deadline)));
  const mayOmit = !hasAbsent && openFields.some((field) => !indexedField(definition.schema, field).isRequired);
  // Pages go on as they have begun, because neither way knows the cursors of the other.
  const mustSearch = (query.cursor ?? '') === '' ? mayOmit : isSearchCursor(query.cursor);
  const { store, records } = definition;
  const all = { prefix: records.prefix };
  const scan = (): AsyncIterable<ScanEntry> =>
    needsInstant ? store.scan({ ...all, ...call }) : common.reader.scan(all);
  const search = mustSearch ? { records, index, range, reverse: common.reverse, scan } : undefined;
  return { ...common, range, search, mayRepeat: index.multiEntry && nextField !== undefined };
}

async function* listItems<Value>(selection: Selection<Value>, options: ListOptions): AsyncGenerator<Item<Value>, void> {
  const { definition, scope, lookup, call, range, reverse, needsInstant } = selection;
  const { limit = Infinity, onInvalid } = options;
  // If items may be skipped, the number of keys to read is unknown.
  const maySkip = lookup !== undefined || (onInvalid !== undefined && limit !== Infinity);
  const searched = await maybeSearch(selection, onInvalid === undefined ? limit : Infinity);
  const short = searched ?? (needsInstant && maySkip ? await maybeListShort(selection, options) : undefined);
  const needsSnapshot = needsInstant && lookup !== undefined && short === undefined;
  const snapshot = needsSnapshot ? await maybeSnapshot(definition.store, `${definition.name}/`, call) : undefined;
  let listed = 0;

  async function* scanRecords(): AsyncGenerator<StoredRecord[], void> {
    const source = snapshot === undefined ? selection : readingFrom(selection, snapshot, call);
    const scan = { ...range, reverse, ...(!maySkip && !scope.isTransaction && { limit }) };
    const scanned =
      needsInstant && lookup === undefined
        ? definition.store.scan({ ...scan, ...call })
        : source.reader.scan({ ...scan, metadata: scope.isTransaction && lookup !== undefined });
    let read = 0;
    let sizeMax = recordsPerRead;
    // The more entries have been skipped, the more are read beyond those that are still wanted.
    const size = (): number => Math.min(limit - listed + (read - listed), sizeMax);
    for await (const entries of chunksOf(scanned, size)) {
      read += entries.length;
      const found = await recordsOf(source, entries);
      if (lookup !== undefined && !scope.isTransaction) sizeMax = grownSize(found);
      yield found;
    }
  }

  try {
    for await (const found of short === undefined ? scanRecords() : [short]) {
      for (const record of found) {
        if (isEventLoopTurnOver()) await waitForEventLoopTurn();
        const item = await maybeItemOf(definition, record, options, new Deadline(call));
        if (item === undefined) continue;
        yield item;
        listed += 1;
        if (listed === limit) return;
      }
    }
  } catch (error) {
    throw withoutLastKey(error);
  } finally {
    void snapshot?.release();
  }
}

async function maybeSearch({ search }: Selection, limit: number): Promise<StoredRecord[] | undefined> {
  try {
    return search && (await searchPage(search, limit)).entries;
  } catch (error) {
    throw withoutLastKey(error);
  }
}

/** The scan runs ahead of the listing, so a caller that continued after its `lastKey` would skip records. */
function withoutLastKey(error: unknown): unknown {
  if (!hasCode(error, 'snapshot_expired') || error.lastKey === undefined) return error;
  return error.cause;
}

/** Records of one instant that complete the listing. Undefined if one page does not hold them, or they keep changing. */
async function maybeListShort(selection: Selection, options: ListOptions): Promise<StoredRecord[] | undefined> {
  const { definition, lookup, call, range, reverse } = selection;
  const { limit = Infinity } = options;
  let size = limit <= operationsMax ? limit : recordsPerRead;
  for (let attempts = 0; attempts < shortAttemptsMax; attempts += 1) {
    const marks = lookup !== undefined;
    const page = await definition.store.page({ ...range, ...call, ...flexibleSize, reverse, limit: size, marks });
    if (page.cursor !== undefined && size < limit) return undefined;
    const found = await maybeRecordsAtPage(selection, page, call);
    if (found === undefined) continue;
    if (page.cursor === undefined || (await countListable(selection, found, options)) >= limit) return found;
    size = Math.min(2 * size + recordsPerRead, operationsMax);
  }
  return undefined;
}

/** `onInvalid` is not called yet, because the listing may have to start again with more entries. */
async function countListable(
  { definition, call }: Selection,
  found: readonly StoredRecord[],
  { onInvalid }: ListOptions,
): Promise<number> {
  if (onInvalid === undefined) return found.length;
  let count = 0;
  for (const record of found) {
    const item = await maybeItemOf(definition, record, { onInvalid: () => undefined }, new Deadline(call));
    if (item !== undefined) count += 1;
  }
  return count;
}

async function readPage(
  selection: Selection,
  { limit, cursor }: ListOptions & { readonly cursor?: string | null | undefined },
  deadline: Deadline,
): Promise<Page<StoredRecord>> {
  const { definition, lookup, range, reverse, needsInstant, search } = selection;
  if (search !== undefined) {
    if (limit === 0) throw invalidArgument('The limit of a page must be at least 1.');
    return deadline.wait(searchPage(search, limit ?? recordsPerRead, isSearchCursor(cursor) ? cursor : undefined));
  }
  const { store } = definition;
  const size = limit === undefined ? { limit: recordsPerRead, ...flexibleSize } : { limit };
  const request = { ...range, ...size, reverse, cursor };

  async function readFrom(snapshot: Snapshot | undefined): Promise<Page<StoredRecord>> {
    const first = { ...request, ...deadline.rest() };
    const page = await (snapshot?.page(first) ?? store.page({ ...first, ...latest }));
    const source = lookup === undefined ? selection : readingFrom(selection, snapshot, deadline.rest());
    return { entries: await recordsOf(source, page.entries), cursor: page.cursor };
  }

  if (!needsInstant) return readFrom(undefined);
  for (let attempts = 0; attempts < shortAttemptsMax; attempts += 1) {
    const page = await store.page({ ...request, ...deadline.rest(), marks: lookup !== undefined });
    if (lookup !== undefined && page.entries.length > operationsMax) break;
    const found = await maybeRecordsAtPage(selection, page, lookup === undefined ? {} : deadline.rest());
    if (found !== undefined) return { entries: found, cursor: page.cursor };
  }
  return withSnapshot(store, `${definition.name}/`, deadline.rest(), readFrom);
}

/** Undefined if the range has more entries than one page, or they keep changing. */
async function maybeCountShort(selection: Selection): Promise<number | undefined> {
  const { definition, call, range } = selection;
  for (let attempts = 0; attempts < shortAttemptsMax; attempts += 1) {
    const page = await definition.store.page({ ...range, ...call, ...flexibleSize, limit: keysPerCount, marks: true });
    if (page.cursor !== undefined) return undefined;
    const uncertain = uncertainOf(selection, page.entries);
    const confirmed = await maybeRecordsAtPage(selection, { ...page, entries: uncertain }, call);
    if (confirmed !== undefined) return page.entries.length - uncertain.length + confirmed.length;
  }
  return undefined;
}

async function countScanned(selection: Selection): Promise<number> {
  const { scope, range, reader } = selection;
  const scanned = reader.scan({ ...range, pageSize: keysPerCount, ...flexibleSize, metadata: scope.isTransaction });
  let count = 0;
  for await (const entries of chunksOf(scanned, () => keysPerCount)) {
    const uncertain = uncertainOf(selection, entries);
    const confirmed = await recordsOf(selection, uncertain);
    count += entries.length - uncertain.length + confirmed.length;
  }
  return count;
}

/** The entries that a count must check against their records. */
function uncertainOf({ lookup, mayRepeat }: Selection, entries: readonly ScanEntry[]): ScanEntry[] {
  // Version 0.4 may have written entries for the length of an array, which today's writes do not delete.
  const mayBeMisread = lookup?.index.multiEntry === true && lookup.index.fields.some(isAmbiguous);
  // Otherwise, only an entry that expires can have outlived its record.
  return entries.filter(({ expiresAt }) => mayRepeat || mayBeMisread || expiresAt !== undefined);
}

function readingFrom(selection: Selection, snapshot: Snapshot | undefined, call: CallOptions): Selection {
  const reader = snapshot === undefined ? selection.scope.reader(call) : snapshotReader(snapshot, call);
  return { ...selection, reader };
}

async function recordsOf(selection: Selection, scanned: ScanEntry[]): Promise<StoredRecord[]> {
  const { definition, scope, lookup, reader, call } = selection;
  const { records } = definition;
  if (lookup === undefined)
    return scanned.map((source) => ({ id: records.idOf(source.keyText), text: source.text(), source }));
  const entries = scope.isTransaction ? await withoutExpired(definition, scanned, call) : scanned;
  const stored = await reader.getMany(entries.map((entry) => records.keyOf(entry.json<string>())));
  return matchingRecords(lookup.index, selection, entries, stored);
}

/**
 * The records of a page, at an instant at which the page was still current. Undefined if its range has changed, or one
 * transaction cannot read them.
 */
async function maybeRecordsAtPage(
  selection: Selection,
  { entries, marks = [] }: Page,
  call: CallOptions,
): Promise<StoredRecord[] | undefined> {
  const { definition, lookup } = selection;
  if (lookup === undefined) return recordsOf(selection, entries);
  // The page shows an instant by itself.
  if (entries.length === 0) return [];
  if (marks.length > rangesMax) return undefined;
  const gets = entries.map((entry) => ({ op: 'get', key: definition.records.keyOf(entry.json<string>()) }) as const);
  try {
    const { succeeded, results } = await definition.store.txn({ ranges: marks, then: gets }, call);
    if (!succeeded) return undefined;
    const stored = results.map((result) => (result.type === 'get' ? result.entry : undefined));
    return matchingRecords(lookup.index, selection, entries, stored);
  } catch (error) {
    if (hasCode(error, 'value_too_large') || hasCode(error, 'txn_conflict')) return undefined;
    throw error;
  }
}

/** `stored` has the record that each entry names. */
function matchingRecords(
  index: IndexKeys,
  selection: Selection,
  entries: readonly ScanEntry[],
  stored: readonly (Entry | undefined)[],
): StoredRecord[] {
  const found = entries.map((entry, at) => ({
    id: entry.json<string>(),
    text: stored[at]?.text() ?? '',
    source: stored[at],
  }));
  return found.filter((record, at) => listedEntryOf(index, record, selection) === entries[at]?.keyText);
}

function grownSize(found: readonly StoredRecord[]): number {
  const characters = found.reduce((sum, { text }) => sum + text.length, 1);
  const fitting = Math.floor((found.length * grownCharactersMax) / characters);
  return Math.max(recordsPerRead, Math.min(fitting, grownRecordsMax));
}

async function* chunksOf(entries: AsyncIterable<ScanEntry>, size: () => number): AsyncGenerator<ScanEntry[]> {
  const chunk: ScanEntry[] = [];
  for await (const entry of entries) {
    chunk.push(entry);
    if (chunk.length >= size()) yield chunk.splice(0);
  }
  if (chunk.length > 0) yield chunk;
}
