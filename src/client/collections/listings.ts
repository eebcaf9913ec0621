/** Lists and counts records, by id or by an index. */
import type { CallOptions, ScanEntry } from '../connect.ts';
import { invalidArgument } from '../flotilla-error.ts';
import { maybeJson } from '../library/json.ts';
import { maybeItemOf, type Definition, type StoredRecord } from './definition.ts';
import type { IndexKeys, KeyRange, Query } from './layout.ts';
import { listCall } from './options.ts';
import type { Reader, Scope } from './scope.ts';
import type { Item, Listings } from './types.ts';

export interface Lookup {
  readonly index: IndexKeys;
  readonly checkBuilt: (call: CallOptions) => Promise<void>;
}

interface Selection {
  readonly call: CallOptions;
  readonly range: KeyRange;
  readonly reader: Reader;
}

const recordsPerRead = 100;
const keysPerCount = 1000;

export function listings<Value>(definition: Definition<Value>, scope: Scope, lookup?: Lookup): Listings<Value, Query> {
  const { records } = definition;

  async function select(query: Query): Promise<Selection> {
    const call = listCall(query);
    if (lookup === undefined && 'equals' in query) throw invalidArgument('To look up a value, call by(index) first.');
    const range = (lookup?.index ?? records).rangeOf(query);
    await lookup?.checkBuilt(call);
    return { call, range, reader: scope.reader(call) };
  }

  /** A record may change or expire after its entry was read, so each is checked against its entry. */
  async function recordsOf(reader: Reader, entries: ScanEntry[]): Promise<StoredRecord[]> {
    if (lookup === undefined) return entries.map(({ keyText, text }) => ({ id: records.idOf(keyText), text: text() }));
    const ids = entries.map((entry) => entry.json<string>());
    const stored = await reader.getMany(ids.map(records.keyOf));
    const found = ids.map((id, at) => ({ id, text: stored[at]?.text() ?? '' }));
    return found.filter(({ id, text }, at) => lookup.index.entryOf(id, maybeJson(text)) === entries[at]?.keyText);
  }

  return {
    async *list(options = {}) {
      const { range, reader } = await select(options);
      let left = options.limit ?? Infinity;
      if (left === 0) return;
      const size = (): number => Math.min(left, recordsPerRead);
      const scanned = reader.scan({ ...range, reverse: options.reverse ?? false, pageSize: size() });
      for await (const entries of chunksOf(scanned, size)) {
        for (const record of await recordsOf(reader, entries)) {
          const item = await maybeItemOf(definition, record, options);
          if (item === undefined) continue;
          yield item;
          left -= 1;
        }
        if (left === 0) return;
      }
    },

    async page(options = {}) {
      if (scope.isTransaction) throw invalidArgument('A transaction has no pages. Use list with a limit.');
      const { call, range, reader } = await select(options);
      const { limit = recordsPerRead, reverse = false } = options;
      const { entries, cursor } = await scope.store.page({ ...range, ...call, limit, reverse, cursor: options.cursor });
      const items: Item<Value>[] = [];
      for (const record of await recordsOf(reader, entries)) {
        const item = await maybeItemOf(definition, record, options);
        if (item !== undefined) items.push(item);
      }
      return { entries: items, cursor };
    },

    async count(options = {}) {
      const { call, range, reader } = await select(options);
      if (lookup === undefined && !scope.isTransaction) return scope.store.count({ ...range, ...call });
      const scanned = reader.scan({ ...range, pageSize: keysPerCount });
      let count = 0;
      for await (const entries of chunksOf(scanned, () => keysPerCount)) {
        // Only an entry that expires can have outlived its record.
        const expiring = entries.filter(({ expiresAt }) => expiresAt !== undefined);
        const living = await recordsOf(reader, expiring);
        count += entries.length - expiring.length + living.length;
      }
      return count;
    },
  };
}

async function* chunksOf(entries: AsyncIterable<ScanEntry>, size: () => number): AsyncGenerator<ScanEntry[]> {
  const chunk: ScanEntry[] = [];
  for await (const entry of entries) {
    chunk.push(entry);
    if (chunk.length >= size()) yield chunk.splice(0);
  }
  if (chunk.length > 0) yield chunk;
}
