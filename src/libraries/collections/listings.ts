/** Lists and counts records, by id or by an index. */
import { isEventLoopTurnOver, waitForEventLoopTurn } from '../../base/event-loop-turns.ts';
import type { CallOptions, ScanEntry } from '../../client/connect.ts';
import { invalidArgument } from '../../client/flotilla-error.ts';
import { Deadline } from '../common/deadline.ts';
import { maybeJson } from '../common/json.ts';
import { flexibleSize } from '../../client/library-hooks.ts';
import { maybeItemOf, type CollectionDefinition, type StoredRecord } from './definition.ts';
import { withoutExpired } from './expiry.ts';
import { isAmbiguous } from './fields.ts';
import { compareKeys, isInRange, type IndexKeys, type CollectionKeyRange, type Query } from './layout.ts';
import { convertedQuery } from './lookup-values.ts';
import { countCall, listCall, pageCall } from './options.ts';
import type { CollectionReader, Scope } from './scope.ts';
import type { Item, Listings, ListOptions } from './types.ts';

export interface Lookup {
  readonly index: IndexKeys;
  readonly checkBuilt: (call: CallOptions) => Promise<void>;
}

interface Selection {
  readonly call: CallOptions;
  readonly range: CollectionKeyRange;
  readonly reverse: boolean;
  readonly reader: CollectionReader;
  /** A record can have several entries in the range. */
  readonly mayRepeat: boolean;
}

const recordsPerRead = 100;
/** A longer listing by an index reads more small records at once, because each read takes two round trips. */
const grownRecordsMax = 1000;
const grownCharactersMax = 1024 * 1024;
const keysPerCount = 1000;

export function listings<Value>(
  definition: CollectionDefinition<Value>,
  scope: Scope,
  lookup?: Lookup,
): Listings<Value, Query> {
  const { store, records } = definition;

  async function select(query: Query & ListOptions, call: CallOptions): Promise<Selection> {
    const common = { call, reverse: query.reverse ?? false, reader: scope.reader(call) };
    if (lookup === undefined) {
      if ('equals' in query) throw invalidArgument('To look up a value, call by(index) first.');
      return { ...common, range: records.rangeOf(query), mayRepeat: false };
    }
    const { index } = lookup;
    const { nextField } = index.select(query);
    const deadline = new Deadline(call);
    await lookup.checkBuilt(call);
    const range = index.rangeOf(await deadline.wait(convertedQuery(definition, index, query, deadline)));
    return { ...common, range, mayRepeat: index.multiEntry && nextField !== undefined };
  }

  /** A record may change or expire after its entry was read, so each is checked against its entry. */
  async function recordsOf(selection: Selection, scanned: ScanEntry[]): Promise<StoredRecord[]> {
    if (lookup === undefined) return scanned.map(({ keyText, text }) => ({ id: records.idOf(keyText), text: text() }));
    const entries = scope.isTransaction ? await withoutExpired(definition, scanned, selection.call) : scanned;
    const ids = entries.map((entry) => entry.json<string>());
    const stored = await selection.reader.getMany(ids.map(records.keyOf));
    const found = ids.map((id, at) => ({ id, text: stored[at]?.text() ?? '' }));
    return found.filter((record, at) => listedEntryOf(lookup.index, record, selection) === entries[at]?.keyText);
  }

  /** Any item may be skipped, so the scan must go on in large pages however few items the caller wants. */
  async function* scan({ reader, range, reverse }: Selection, wanted: number): AsyncGenerator<ScanEntry, void> {
    // A second scan would also list what the transaction has written since the first.
    if (scope.isTransaction) {
      yield* reader.scan({ ...range, reverse, metadata: lookup !== undefined });
      return;
    }
    const limit = Math.min(wanted, recordsPerRead);
    const first = await Array.fromAsync(reader.scan({ ...range, reverse, limit }));
    yield* first;
    const last = first[limit - 1];
    if (last !== undefined) yield* reader.scan({ ...range, reverse, after: last.key });
  }

  return {
    async *list(options = {}) {
      const selection = await select(options, listCall(options));
      const { limit = Infinity } = options;
      if (limit === 0) return;
      let listed = 0;
      let skipped = 0;
      let sizeMax = recordsPerRead;
      // The more entries have been skipped, the more are read beyond those that are still wanted.
      const size = (): number => Math.min(limit - listed + skipped, sizeMax);
      for await (const entries of chunksOf(scan(selection, limit), size)) {
        skipped += entries.length;
        const found = await recordsOf(selection, entries);
        if (lookup !== undefined && !scope.isTransaction) sizeMax = grownSize(found);
        for (const record of found) {
          if (isEventLoopTurnOver()) await waitForEventLoopTurn();
          const item = await maybeItemOf(definition, record, options, new Deadline(selection.call));
          if (item === undefined) continue;
          yield item;
          skipped -= 1;
          listed += 1;
          if (listed === limit) return;
        }
      }
    },

    async page(options = {}) {
      if (scope.isTransaction) throw invalidArgument('A transaction has no pages. Use list with a limit.');
      const deadline = new Deadline(pageCall(options));
      const selection = await select(options, deadline.call);
      const { range, reverse } = selection;
      const { limit } = options;
      const size = limit === undefined ? { limit: recordsPerRead, ...flexibleSize } : { limit };
      const call = deadline.rest();
      const { entries, cursor } = await store.page({ ...range, ...call, ...size, reverse, cursor: options.cursor });
      const rest = lookup === undefined ? call : deadline.rest();
      const items: Item<Value>[] = [];
      for (const record of await recordsOf({ ...selection, reader: scope.reader(rest) }, entries)) {
        if (isEventLoopTurnOver()) await waitForEventLoopTurn();
        const item = await maybeItemOf(definition, record, options, deadline);
        if (item !== undefined) items.push(item);
      }
      return { entries: items, cursor };
    },

    async count(options = {}) {
      const selection = await select(options, countCall(options));
      const { call, range, reader, mayRepeat } = selection;
      if (lookup === undefined && !scope.isTransaction) return store.count({ ...range, ...call });
      const scanned = reader.scan({ ...range, pageSize: keysPerCount, ...flexibleSize, metadata: scope.isTransaction });
      // Version 0.4 may have written entries for the length of an array, which today's writes do not delete.
      const mayBeMisread = lookup?.index.multiEntry === true && lookup.index.fields.some(isAmbiguous);
      let count = 0;
      for await (const entries of chunksOf(scanned, () => keysPerCount)) {
        // Otherwise, only an entry that expires can have outlived its record.
        const uncertain = entries.filter(({ expiresAt }) => mayRepeat || mayBeMisread || expiresAt !== undefined);
        const confirmed = await recordsOf(selection, uncertain);
        count += entries.length - uncertain.length + confirmed.length;
      }
      return count;
    },
  };
}

function grownSize(found: readonly StoredRecord[]): number {
  const characters = found.reduce((sum, { text }) => sum + text.length, 1);
  const fitting = Math.floor((found.length * grownCharactersMax) / characters);
  return Math.max(recordsPerRead, Math.min(fitting, grownRecordsMax));
}

/** A listing returns a record at the first of its entries that it meets. That needs no state, so it holds across pages. */
function listedEntryOf(index: IndexKeys, { id, text }: StoredRecord, selection: Selection): string | undefined {
  const entries = index.entriesOf(id, maybeJson(text)).filter((entry) => isInRange(selection.range, entry));
  return entries.sort(compareKeys).at(selection.reverse ? -1 : 0);
}

async function* chunksOf(entries: AsyncIterable<ScanEntry>, size: () => number): AsyncGenerator<ScanEntry[]> {
  const chunk: ScanEntry[] = [];
  for await (const entry of entries) {
    chunk.push(entry);
    if (chunk.length >= size()) yield chunk.splice(0);
  }
  if (chunk.length > 0) yield chunk;
}
