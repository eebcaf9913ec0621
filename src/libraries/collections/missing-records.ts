/**
 * Notices that an index with an ambiguous path lacks records, because version 0.4 or 0.5 has read the path differently.
 * Either may have written any record, whichever built the index, so only the stored entries show it.
 */
import type { ScanEntry, Store } from '../../client/connect.ts';
import { maybeJson } from '../common/json.ts';
import { latest } from '../common/latest.ts';
import type { CollectionDefinition } from './definition.ts';
import { omittedSizeOf } from './fields.ts';
import { isPartial, type IndexKeys } from './layout.ts';

interface SuspectIndex {
  readonly definition: CollectionDefinition;
  readonly index: IndexKeys;
  /** The ETag of the build's key. */
  readonly etag: string;
  /** A running build has corrected the records up to this key. */
  readonly after: string | undefined;
  /** Version 0.4 has built it, with the size of every array. */
  readonly hadAllSizes: boolean;
}

interface SharedSearch {
  readonly etag: string;
  readonly result: Promise<boolean>;
}

/** A lookup waits for the search, so beyond this many records and entries, or bytes, it is left to a build. */
const searchKeysMax = 10_000;
const searchBytesMax = 16 * 1024 * 1024;

/** By store and build key, because an application may declare one collection again for each request. */
const searches = new WeakMap<Store, Map<string, SharedSearch>>();

/** Also true if the index is too large to check. Concurrent lookups share a search. One that finds nothing counts until the build's key changes. */
export async function lacksRecords(suspect: SuspectIndex): Promise<boolean> {
  const { definition, index, etag } = suspect;
  const known = searches.get(definition.store) ?? new Map<string, SharedSearch>();
  const earlier = known.get(index.buildKey);
  if (earlier?.etag === etag) return earlier.result;

  const result = search(suspect);
  searches.set(definition.store, known.set(index.buildKey, { etag, result }));
  const mustRepeat = await result.catch(() => true);
  if (mustRepeat) known.delete(index.buildKey);
  return result;
}

async function search(suspect: SuspectIndex): Promise<boolean> {
  const { definition, index, after, hadAllSizes } = suspect;
  const { store, records } = definition;
  const range = { prefix: records.prefix, ...latest, ...(after !== undefined && { after }) };
  const wanted = new Map<string, ScanEntry>();
  let recordCount = 0;
  let bytes = 0;
  const isExhausted = (): boolean => recordCount + wanted.size >= searchKeysMax || bytes >= searchBytesMax;

  for await (const record of store.scan(range)) {
    if (isExhausted()) break;
    recordCount += 1;
    bytes += record.value.length;
    if (!records.isKey(record.keyText)) continue;
    const json = maybeJson(record.text());
    if (hadAllSizes && omittedSizeOf(json, index) !== undefined) return true;
    for (const entry of index.entriesOf(records.idOf(record.keyText), json)) {
      if (!isPartial(entry)) wanted.set(entry, record);
    }
  }

  return isExhausted() || isAnyMissing(store, wanted);
}

/** `wanted` maps entries to their records. A record that has changed since it was read may rightly have lost one. */
async function isAnyMissing(store: Store, wanted: ReadonlyMap<string, ScanEntry>): Promise<boolean> {
  const entries = await store.getMany([...wanted.keys()], { atomic: false });
  const unindexed = new Set([...wanted.values()].filter((_, at) => entries[at] === undefined));
  for (const { keyText, etag } of unindexed) if ((await store.get(keyText))?.etag === etag) return true;
  return false;
}
