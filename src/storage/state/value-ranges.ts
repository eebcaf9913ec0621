/** Serves one state's range reads: from its key index as far as that reaches, and the rest with a database scan. */
import { afterFolder, afterKey, isEmptyRange, isInFolder } from '../../core/kv/folders.ts';
import type { StateReader, ValueRecord } from '../../core/kv/types.ts';
import type { ValuePage, ValueRange } from '../../core/ports/storage.ts';
import type { DatabaseReader, StateDatabase } from '../database.ts';
import { areaPrefixBytes, valueKey, valuesEnd, type Place } from '../format/keys.ts';
import { decodeValue } from '../format/value-record.ts';
import { afterAllNames, loadKeysMax, type KeyIndex, type NameRange, type StoredName } from './key-index.ts';
import { keyOfOverlay, overlayKey, type Overlay } from './overlay.ts';
import { Page, readRange, type StagedValue } from './range-read.ts';

/** A group's values as of this turn of the event loop. */
export interface LiveValues extends Place {
  readonly database: StateDatabase;
  readonly overlay: Overlay<ValueRecord> | undefined;
  readonly index: KeyIndex;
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

/**
 * Safety: the index, its keys' records, and the overlay are read in the step that starts the scan, so the page shows
 * one state. A key that corruption hides from the database is still in the index, and its get then fails.
 */
export async function readValues(live: LiveValues, range: ValueRange): Promise<ValuePage> {
  const { index, reader } = live;
  const page = new Page(range);
  if (range.isBulk === true) return scanRest(live, range, page, undefined);
  // Only a listing with metadata shows content types.
  const needsValues = !range.keysOnly || range.markLeased === true;
  // A long count keeps its own results, and would only evict the keys that listings need.
  const mayLoad = range.countOnly !== true || range.limit <= loadKeysMax;
  let [gets, bytes] = [0, 0];
  for (let rest = range; !isEmptyRange(rest);) {
    const names = namesOf(rest);
    const first = index.first(names);
    if (first.type === 'none') break;
    if (first.type === 'unknown') return scanRest(live, rest, page, mayLoad && index.missed() ? first.gap : undefined);
    let last: Buffer | undefined;
    for (const name of index.runFrom(first.name, names, range.limit + 1)) {
      const key = keyOfOverlay(name);
      let record: ValueRecord | undefined;
      if (!needsValues) record = reader.cachedHeader(key);
      else if (bytes <= getBytesMax) record = reader.cached(key);
      if (record === undefined) {
        const isCold = live.isCold(key);
        // The scan caches what the gets would have, or a range that is listed often would stay cold.
        if (isCold && range.countOnly !== true) page.onValue = live.cache;
        gets += 1;
        if (isCold || gets > getsMax || bytes + (reader.header(key)?.valueBytes ?? 0) > getBytesMax) {
          return scanRest(live, last === undefined ? rest : afterKey(rest, last), page, undefined);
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

/** The read waits for the load of `gap`, so that the load's errors are reported and a closing storage waits for it. */
async function scanRest(
  { database, partition, area, overlay, index }: LiveValues,
  rest: ValueRange,
  page: Page,
  gap: NameRange | undefined,
): Promise<ValuePage> {
  // A single scan is a snapshot by itself.
  const snapshot = rest.folding && database.snapshot();
  try {
    const source = { database: snapshot ?? database, partition, area, staged: stagedWithin(overlay, namesOf(rest)) };
    if (gap === undefined) return await readRange(source, rest, page);
    const staged = new Map([...(overlay ?? [])].map(([name, { record }]) => [name, record !== undefined]));
    const [read, load] = await Promise.allSettled([
      readRange(source, rest, page),
      index.load(gap, staged, (range) => storedNames(database, source, range)),
    ]);
    if (read.status === 'rejected') throw read.reason;
    if (load.status === 'rejected') throw load.reason;
    return read.value;
  } finally {
    await snapshot?.close();
  }
}

/** Compares the names first, because under heavy writes the overlay is far larger than a page. */
function stagedWithin(overlay: Overlay<ValueRecord> | undefined, { from, to }: NameRange): StagedValue[] {
  const within: StagedValue[] = [];
  overlay?.forEach(({ record }, name) => {
    if (name >= from && name < to) within.push([keyOfOverlay(name), record]);
  });
  return within;
}

async function* storedNames(
  database: DatabaseReader,
  { partition, area }: Place,
  { from, to, reverse }: NameRange,
): AsyncGenerator<readonly StoredName[]> {
  const keyOf = (name: string): Buffer => valueKey(partition, area, keyOfOverlay(name));
  const end = to === afterAllNames ? valuesEnd(partition, area) : keyOf(to);
  // A scan includes its upper bound, but a range does not.
  const range = { from: keyOf(from), to: end, reverse, limit: loadKeysMax + 1, isListing: true };
  for await (const chunk of database.scanChunks(range)) {
    yield chunk
      .map(([key, value]): StoredName => [
        key.toString('latin1', areaPrefixBytes),
        decodeValue(key, value).value.length,
      ])
      .filter(([name]) => name < to);
  }
}

function namesOf({ from, to, reverse }: ValueRange): NameRange {
  return { from: overlayKey(from), to: to === undefined ? afterAllNames : overlayKey(to), reverse };
}
