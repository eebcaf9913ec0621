/** Listings of records and of indexes, and watches. */
import type { CallOptions, ScanEntry, Store, Tx } from '../connect.ts';
import { invalidArgument, type FlotillaError } from '../flotilla-error.ts';
import { is, optionsOf } from './arguments.ts';
import { decode, hasCode, maybeJson } from './codec.ts';
import type { IndexKeys, KeyRange, Query } from './layout.ts';
import type { Item, Listings, ListOptions, RecordWatchOptions } from './types.ts';
import type { Definition } from './writes.ts';

/** A transaction, or a store with the options of one call. */
export interface Reader extends Pick<Tx, 'get' | 'getMany'> {
  scan(range: KeyRange & { readonly reverse?: boolean; readonly pageSize: number }): AsyncIterable<ScanEntry>;
}

/** `store` is absent in a transaction. */
export type Scope = Readonly<{ store?: Store; reader: (call: CallOptions) => Reader }>;
export type Lookup = Readonly<{ index: IndexKeys; checkBuilt: (call: CallOptions) => Promise<void> }>;
type Found = Readonly<{ id: string; text: string }>;

const recordsPerRead = 100;
const keysPerCount = 1000;
const bounds = { gt: is.any('after'), gte: is.any('start'), lt: is.any('end', 'before'), lte: is.any() };
const ranged = { equals: is.any('eq', 'where', 'filter'), ...bounds, startsWith: is.type('string', 'prefix') };
const ordered = { limit: is.whole(0), reverse: is.type('boolean', 'desc'), onInvalid: is.type('function') };
const listCall = optionsOf('a listing', { ...ranged, ...ordered, cursor: is.any(), ...is.call });

/** Lists the records by id, or else by an index. */
export function listings<Value>(definition: Definition<Value>, scope: Scope, lookup?: Lookup): Listings<Value, Query> {
  const { records } = definition;

  async function begin(query: Query) {
    const call = listCall(query);
    if (lookup === undefined && 'equals' in query) throw invalidArgument('To look up a value, call by(index) first.');
    const range = (lookup?.index ?? records).rangeOf(query);
    await lookup?.checkBuilt(call);
    return { call, range, reader: scope.reader(call) };
  }

  /** A record may change or expire after its entry was read, so each is checked against its entry. */
  async function recordsOf(reader: Reader, entries: ScanEntry[]): Promise<Found[]> {
    if (lookup === undefined) return entries.map(({ keyText, text }) => ({ id: records.idOf(keyText), text: text() }));
    const ids = entries.map((entry) => entry.json<string>());
    const stored = await reader.getMany(ids.map(records.keyOf));
    const found = ids.map((id, at) => ({ id, text: stored[at]?.text() ?? '' }));
    return found.filter(({ id, text }, at) => lookup.index.entryOf(id, maybeJson(text)) === entries[at]?.keyText);
  }

  return {
    async *list(options = {}) {
      const { range, reader } = await begin(options);
      let left = options.limit ?? Infinity;
      if (left === 0) return;
      const size = (): number => Math.min(left, recordsPerRead);
      const scanned = reader.scan({ ...range, reverse: options.reverse ?? false, pageSize: size() });
      for await (const entries of chunksOf(scanned, size)) {
        for (const found of await recordsOf(reader, entries)) {
          const items = await itemsOf(definition, [found], options);
          yield* items;
          left -= items.length;
        }
        if (left === 0) return;
      }
    },
    async page(options = {}) {
      if (scope.store === undefined) throw invalidArgument('A transaction has no pages. Use list with a limit.');
      const { call, range, reader } = await begin(options);
      const { limit = recordsPerRead, reverse = false } = options;
      const { entries, cursor } = await scope.store.page({ ...range, ...call, limit, reverse, cursor: options.cursor });
      return { entries: await itemsOf(definition, await recordsOf(reader, entries), options), cursor };
    },
    async count(options = {}) {
      const { call, range, reader } = await begin(options);
      if (lookup === undefined && scope.store !== undefined) return scope.store.count({ ...range, ...call });
      let count = 0;
      for await (const entries of chunksOf(reader.scan({ ...range, pageSize: keysPerCount }), () => keysPerCount)) {
        // Only an entry that expires can have outlived its record.
        const expiring = entries.filter(({ expiresAt }) => expiresAt !== undefined);
        count += entries.length - expiring.length + (await recordsOf(reader, expiring)).length;
      }
      return count;
    },
  };
}

export async function itemsOf<Value>({ schema, records }: Definition<Value>, found: Found[], options: ListOptions) {
  const { onInvalid } = options;
  const items: Item<Value>[] = [];
  for (const { id, text } of found) {
    try {
      items.push({ id, value: await decode(schema, records.keyOf(id), text) });
    } catch (error) {
      if (onInvalid === undefined || !hasCode(error, 'invalid_record')) throw error;
      onInvalid(error as FlotillaError, id);
    }
  }
  return items;
}

async function* chunksOf(entries: AsyncIterable<ScanEntry>, size: () => number): AsyncGenerator<ScanEntry[]> {
  const chunk: ScanEntry[] = [];
  for await (const entry of entries) if (chunk.push(entry) >= size()) yield chunk.splice(0);
  if (chunk.length > 0) yield chunk;
}

const watched = { id: is.any('key'), initial: is.type('boolean'), from: is.type('string', 'cursor') };
const watchCall = optionsOf('watch', { ...watched, onInvalid: ordered.onInvalid, ...is.call });

export async function* watch<Value>(store: Store, definition: Definition<Value>, options: RecordWatchOptions) {
  const call = watchCall(options);
  const { records } = definition;
  const { id, initial = false } = options;
  const target = { ...call, ...(id === undefined ? { prefix: records.prefix } : { key: records.keyOf(id) }), initial };
  let { from } = options;
  let missed = false;
  for (;;) {
    try {
      for await (const event of store.watch({ ...target, ...(from !== undefined && { from }), bookmarks: true })) {
        // The new watch has started by now, so a consumer that reads again at the reset misses nothing.
        if (missed) yield { type: 'reset' } as const;
        missed = false;
        const { cursor } = event;
        if (event.type === 'bookmark') continue;
        if (event.type === 'synced') yield { type: event.type, cursor };
        else if (event.type !== 'put') yield { type: event.type, id: records.idOf(event.keyText), cursor };
        else {
          const found = { id: records.idOf(event.keyText), text: event.text() };
          for (const item of await itemsOf(definition, [found], options)) yield { type: event.type, ...item, cursor };
        }
      }
      return;
    } catch (error) {
      if (!hasCode(error, 'cursor_expired')) throw error;
      from = undefined;
      missed = true;
    }
  }
}
