/**
 * Scans one state's keys for their headers. While the header cache holds them all, the database returns only the keys,
 * which takes a fraction of the time. Listings of keys, counts, prefix deletes and `flotilla du` read in this way.
 *
 * Safety: a scan shows the state at its start, but the cache shows the present. Each scan therefore records the writes
 * to its range, with the headers that they replace. Its table blocks are verified like those of any other scan.
 */
import type { RecordHeader, ValueRecord } from '../../core/kv/types.ts';
import type { ValuePage, ValueRange } from '../../core/ports/storage.ts';
import { StorageCorruption } from '../corruption.ts';
import type { DatabaseSnapshot, StateDatabase } from '../database.ts';
import { valueKey, type PartitionArea } from '../format/keys.ts';
import { decodeValue } from '../format/value-record.ts';
import type { CountedSpans } from './counted-spans.ts';
import { headerOf, type HeaderCache } from './header-cache.ts';
import { overlayKey, type NameBounds, type Overlay } from './overlay.ts';
import { readRange, type RangePageBuilder } from './range-read.ts';
import { namesOf, stagedWithin } from './named-ranges.ts';

export interface ScannedState extends PartitionArea {
  readonly database: StateDatabase;
  readonly headers: HeaderCache;
  readonly cacheGroup: number;
  readonly overlay: () => Overlay<ValueRecord> | undefined;
}

interface OpenScan extends NameBounds {
  /** The headers at the start of the scan, for the keys that have been written since. */
  readonly replaced: Map<string, RecordHeader | undefined>;
  /** Set once a snapshot has replaced the state, whose records and cached headers are then deleted. */
  retained: DatabaseSnapshot | undefined;
}

export class HeaderScans {
  readonly #state: ScannedState;
  readonly #spans: CountedSpans;
  readonly #open = new Set<OpenScan>();

  constructor(state: ScannedState, spans: CountedSpans) {
    this.#state = state;
    this.#spans = spans;
  }

  get isOpen(): boolean {
    return this.#open.size > 0;
  }

  /**
   * LevelDB passes over the values on disk even when it returns only keys, and such a read cannot be bounded in bytes.
   * So a range whose values may exceed about 8 MiB is read with them.
   */
  maySkipValues(range: NameBounds & { readonly reverse: boolean }, limit: number): boolean {
    return this.#state.headers.holdsAll(this.#state.cacheGroup) && this.#spans.hasSmallValues(range, limit);
  }

  /** Like `readRange`, for a range that needs neither values, content types nor folders. */
  async read(range: ValueRange, page: RangePageBuilder): Promise<ValuePage> {
    const { database, partition, area, overlay } = this.#state;
    const names = namesOf(range);
    const source = { database, partition, area, staged: stagedWithin(overlay(), names) };
    if (!this.maySkipValues(names, range.limit)) return readRange(source, range, page);
    const scan: OpenScan = { from: names.from, to: names.to, replaced: new Map(), retained: undefined };
    this.#open.add(scan);
    try {
      return await readRange({ headerOf: (key) => this.#headerAtStart(scan, key), ...source }, range, page);
    } finally {
      this.#open.delete(scan);
      await scan.retained?.close();
    }
  }

  /** Call for every put and delete. */
  write(name: string, before: RecordHeader | undefined): void {
    if (!this.isOpen) return;
    for (const { from, to, replaced } of this.#open) {
      if (name >= from && name < to && !replaced.has(name)) replaced.set(name, before);
    }
  }

  /** Call when the state is replaced. */
  close(): void {
    for (const scan of this.#open) scan.retained = this.#state.database.snapshot();
  }

  /** `key` is stored, and had no staged write at the start. Without a write since, the database has its version. */
  #headerAtStart({ replaced, retained }: OpenScan, key: Buffer): RecordHeader {
    const { database, partition, area, headers, cacheGroup } = this.#state;
    const known = (replaced.size > 0 ? replaced.get(overlayKey(key)) : undefined) ?? headers.get(cacheGroup, key);
    if (typeof known === 'object') return known;
    const stored = valueKey(partition, area, key);
    const value = known === 'absent' && retained === undefined ? undefined : (retained ?? database).get(stored);
    if (value !== undefined) return headerOf(decodeValue(stored, value));
    const problem = 'a scan found a key, but its latest write left it absent';
    throw new StorageCorruption(`partition ${partition}: ${problem}`, partition);
  }
}
