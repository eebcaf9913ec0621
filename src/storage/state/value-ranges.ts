/** Serves one state's range reads: from its key index as far as that reaches, and the rest with a database scan. */
import { afterFolder, afterKey, isEmptyRange, isInFolder } from '../../core/kv/folders.ts';
import type { StateReader, ValueRecord } from '../../core/kv/types.ts';
import type { ValuePage, ValueRange } from '../../core/ports/storage.ts';
import type { StateDatabase } from '../database.ts';
import { areaPrefixBytes, valueKey, valuesEnd, type PartitionArea } from '../format/keys.ts';
import { decodeValue } from '../format/value-record.ts';
import type { GroupKeys } from './group-keys.ts';
import {
  afterAllNames,
  loadKeysMax,
  type KeyIndex,
  type NameRange,
  type ScannedNames,
  type StoredName,
} from './key-index.ts';
import { keyOfOverlay, overlayKey, type Overlay } from './overlay.ts';
import { namesOf, stagedWithin } from './named-ranges.ts';
import { RangePageBuilder, readRange } from './range-read.ts';

/** A group's values as of this turn of the event loop. */
export interface LiveValues extends PartitionArea {
  readonly database: StateDatabase;
  readonly overlay: Overlay<ValueRecord> | undefined;
  readonly index: KeyIndex;
  readonly keys: GroupKeys;
  readonly reader: Pick<StateReader, 'get' | 'header'> & {
    cached(key: Uint8Array): ValueRecord | undefined;
    cachedHeader(key: Uint8Array): ValueRecord | undefined;
  };
  /** Whether a get of the key would probably wait for the disk. */
  readonly isCold: (key: Uint8Array) => boolean;
  /** Adds a record to the value cache. It may be outdated by then. */
  readonly cache: (key: Uint8Array, record: ValueRecord) => void;
}

/**
 * Gets block the event loop. Beyond either limit, a scan on a worker thread reads the rest of the page. A page of the
 * default size is within them, even if one partition holds all its keys. Cached values count only as bytes.
 */
const getsMax = 128;
const getBytesMax = 256 * 1024;

/** The index adopts no shorter page, because a load covers several of them with one span. */
const adoptedKeysMin = 32;

/**
 * Safety: the index, its keys' records, and the overlay are read in the step that starts the scan, so the page shows
 * one state. A key that corruption hides from the database is still in the index, and its get then fails.
 */
export async function readValues(live: LiveValues, range: ValueRange): Promise<ValuePage> {
  const { index, reader } = live;
  const page = new RangePageBuilder(range);
  if (range.isBulk === true) return scan(live, range, page);
  const needsValues = !range.keysOnly || range.markLeased === true;
  // A long count would only evict the keys that listings need.
  const mayLoad = range.countOnly !== true || range.limit <= loadKeysMax;
  let [gets, bytes] = [0, 0];
  for (let rest = range; !isEmptyRange(rest);) {
    const names = namesOf(rest);
    const first = index.first(names);
    if (first.type === 'none') break;
    if (first.type === 'unknown') {
      const region = live.keys.spans.spanOf(names.from).from;
      return scanAndIndex(live, rest, page, mayLoad && index.missed(region) ? first.gap : undefined);
    }
    let last: Buffer | undefined;
    for (const name of index.runFrom(first.name, names, range.limit + 1)) {
      const key = keyOfOverlay(name);
      let record: ValueRecord | undefined;
      if (!needsValues) record = reader.cachedHeader(key);
      else if (bytes <= getBytesMax) record = reader.cached(key);
      if (record === undefined) {
        const isCold = live.isCold(key);
        gets += 1;
        if (isCold || gets > getsMax || bytes + (reader.header(key)?.valueBytes ?? 0) > getBytesMax) {
          // The scan caches what the gets would have, or a range that is listed often would need a scan every time.
          if ((isCold || needsValues) && range.countOnly !== true) page.onValue = live.cache;
          return scan(live, last === undefined ? rest : afterKey(rest, last), page);
        }
        record = reader.get(key);
      }
      bytes += record?.value.length ?? 0;
      if (!page.add(key, record)) return page.partial();
      last = key;
      if (isInFolder(key, page.folder)) break;
    }
    const { folder } = page;
    const done = last as Buffer;
    rest = folder !== undefined && isInFolder(done, folder) ? afterFolder(rest, folder) : afterKey(rest, done);
  }
  return page.complete();
}

/**
 * Scans the rest of a page from a gap in the index. `gap` is set if the index wants to load it. The read waits for the
 * load, so that the load's errors are reported and a closing storage waits for it.
 */
async function scanAndIndex(
  live: LiveValues,
  rest: ValueRange,
  page: RangePageBuilder,
  gap: NameRange | undefined,
): Promise<ValuePage> {
  const { index, overlay } = live;
  const scanning = scan(live, rest, page);
  const indexing: Promise<void>[] = [];
  if (gap !== undefined) {
    const staged = new Map([...(overlay ?? [])].map(([name, { record }]) => [name, record !== undefined]));
    indexing.push(index.load(gap, staged, (range) => storedNames(live, range)));
  }
  if ((gap !== undefined || index.isHalfEmpty) && mayBeAdopted(rest)) {
    const taken = page.length;
    indexing.push(index.adopt(scanning.then((found) => cacheIfLong(live, rest, found, taken))));
  }
  for (const result of await Promise.allSettled([scanning, ...indexing])) {
    if (result.status === 'rejected') throw result.reason;
  }
  return scanning;
}

/** Safety: a page with folders, or of a partition that has split, omits stored keys that the index must have. */
function mayBeAdopted({ limit, countOnly, folding, hashMax }: ValueRange): boolean {
  return limit >= adoptedKeysMin && countOnly !== true && folding === undefined && hashMax === undefined;
}

/** Caches the values that the scan of `rest` has added to the `taken` ones of a page, and returns its keys. */
function cacheIfLong(live: LiveValues, rest: ValueRange, page: ValuePage, taken: number): ScannedNames | undefined {
  const values = page.values.slice(taken);
  if (values.length < adoptedKeysMin) return undefined;
  // Safety: the records of any other page lack their values.
  if (!rest.keysOnly && rest.sizesOnly !== true) for (const { key, record } of values) live.cache(key, record);
  let { from, to } = namesOf(rest);
  if (page.moreAfter !== undefined && rest.reverse) from = overlayKey(page.moreAfter);
  else if (page.moreAfter !== undefined) to = `${overlayKey(page.moreAfter)}\0`;
  // Expired keys stay in the index until they are swept.
  return { from, to, names: [...values, ...page.expired].map(({ key }) => overlayKey(key)) };
}

async function scan(live: LiveValues, range: ValueRange, page: RangePageBuilder): Promise<ValuePage> {
  const { database, partition, area, overlay, keys } = live;
  // Only a listing with metadata shows content types, and only whole records may reach the value cache.
  const needsRecords = range.markLeased === true || page.onValue !== undefined;
  if ((range.keysOnly || range.sizesOnly) && !needsRecords && !range.folding) return keys.scans.read(range, page);
  // A single scan is a snapshot by itself.
  const snapshot = range.folding && database.snapshot();
  try {
    const source = { database: snapshot ?? database, partition, area, staged: stagedWithin(overlay, namesOf(range)) };
    return await readRange(source, range, page);
  } finally {
    await snapshot?.close();
  }
}

async function* storedNames(
  { database, partition, area, keys }: LiveValues,
  { from, to, reverse }: NameRange,
): AsyncGenerator<readonly StoredName[]> {
  const keyOf = (name: string): Buffer => valueKey(partition, area, keyOfOverlay(name));
  const end = to === afterAllNames ? valuesEnd(partition, area) : keyOf(to);
  const keysOnly = keys.scans.maySkipValues({ from, to, reverse }, loadKeysMax);
  // A scan includes its upper bound, but a range does not.
  const limit = loadKeysMax + 1;
  const range = { from: keyOf(from), to: end, reverse, limit, atOnce: limit, keysOnly, hasTextKeys: true };
  for await (const chunk of database.scanChunks(range)) {
    yield chunk
      .map(([key, value]): StoredName => [
        key.toString('latin1', areaPrefixBytes),
        keysOnly ? 0 : decodeValue(key, value).value.length,
      ])
      .filter(([name]) => name < to);
  }
}
