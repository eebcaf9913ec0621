import type { Scratch } from '../../base/bytes.ts';
import type { KeyRead } from '../../core/kv/key-reads.ts';
import type { ExpiringKey, RecordHeader, StateWrite, ValueRecord } from '../../core/kv/types.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { TimeRange, ValuePage, ValueRange } from '../../core/ports/storage.ts';
import { StorageCorruption } from '../corruption.ts';
import type { DatabaseBatch, StateDatabase } from '../database.ts';
import { decodeExpiryEntry, encodeExpiryEntry } from '../format/expiry-record.ts';
import { expiryPrefix, timedKey, userKeyOf, valueKey, type Area, type PartitionArea } from '../format/keys.ts';
import { putRecord } from '../format/sealing.ts';
import { decodeValue, encodeValue, valueRecordBytes } from '../format/value-record.ts';
import type { CountsBudget } from './counts-budget.ts';
import { GroupKeys, type KeyUpkeep } from './group-keys.ts';
import { headerOf, type HeaderCache, type CachedHeader } from './header-cache.ts';
import { KeyIndex, type KeyIndexBudget } from './key-index.ts';
import { stagedWithin } from './named-ranges.ts';
import { keyOfOverlay, overlayKey, type NameBounds, type Overlay } from './overlay.ts';
import type { StatePrefetcher } from './prefetcher.ts';
import type { StagedValue } from './range-read.ts';
import { readTimeOrder, type TimeOrder } from './time-order.ts';
import type { ValueCache } from './value-cache.ts';
import { readValues } from './value-ranges.ts';

export type ValueWrite = Extract<StateWrite, { type: 'put' | 'delete' }>;

/** Shared by all groups of the node. */
export interface ValueCaches {
  readonly headers: HeaderCache;
  readonly values: ValueCache;
  readonly keys: KeyIndexBudget;
  readonly counts: CountsBudget;
  readonly upkeep: KeyUpkeep;
  readonly prefetcher: StatePrefetcher;
}

/** The value writes of one applied entry. */
export interface StagedValues {
  /** See `Queued.ordinal`. */
  readonly ordinal: number;
  /** The area that was live when the writes were staged. */
  readonly area: Area;
  /** Includes the writes to system tables. */
  readonly writes: readonly StateWrite[];
  /** The overlay key of each value write. */
  readonly overlayKeys: readonly string[];
}

/**
 * One group's values and expiry index: the durable records, overlaid with the staged ones.
 *
 * A revision identifies a key's value and content type, but not its expiry time, which a later write may change alone.
 */
export class GroupValues {
  readonly #database: StateDatabase;
  readonly #partition: PartitionId;
  readonly #headers: HeaderCache;
  readonly #values: ValueCache;
  readonly #caches: ValueCaches;
  readonly #prefetcher: StatePrefetcher;
  /** Undefined until the first range read. */
  #index: KeyIndex | undefined;
  #keys: GroupKeys;
  #area: Area;
  /** Identifies the live state in the caches. */
  #cacheGroup: number;
  /** Identifies the state that the latest snapshot has replaced. */
  #replacedCacheGroup: number | undefined;
  /** Undefined while nothing is staged, which is true of most groups and saves them a lookup. */
  #overlay: Overlay<ValueRecord> | undefined;
  /** The newest change that wrote a key already in the overlay. No change staged since then is overwritten. */
  #overwritingOrdinal = 0;

  /** `isEmpty`: the group has never had a value, so every key that it gets passes through `stage`. */
  constructor(database: StateDatabase, { partition, area }: PartitionArea, caches: ValueCaches, isEmpty: boolean) {
    this.#database = database;
    this.#partition = partition;
    this.#headers = caches.headers;
    this.#values = caches.values;
    this.#caches = caches;
    this.#prefetcher = caches.prefetcher;
    this.#area = area;
    this.#cacheGroup = caches.headers.newGroup(isEmpty);
    this.#keys = this.#newKeys(isEmpty);
  }

  get keys(): GroupKeys {
    return this.#keys;
  }

  get(key: Uint8Array): ValueRecord | undefined {
    const known = this.#headers.get(this.#cacheGroup, key);
    const header = known === 'absent' ? undefined : known;
    const cached = header === undefined ? undefined : this.#values.get(this.#cacheGroup, key, header);
    if (cached !== undefined) return cached;
    const staged = this.#overlay?.get(overlayKey(key));
    if (staged !== undefined) return staged.record;
    const found = known === undefined ? this.#stored(key) : this.#storedAs(key, header);
    if (known === undefined) this.#headers.put(this.#cacheGroup, key, cachedHeaderOf(found));
    if (found !== undefined) this.#values.put(this.#cacheGroup, key, found);
    return found;
  }

  /** The key's record if the caches hold it. */
  cached(key: Uint8Array): ValueRecord | undefined {
    const header = this.#headers.get(this.#cacheGroup, key);
    return header === undefined || header === 'absent' ? undefined : this.#values.get(this.#cacheGroup, key, header);
  }

  header(key: Uint8Array): RecordHeader | undefined {
    let known = this.#headers.get(this.#cacheGroup, key);
    if (known === undefined) {
      known = this.#uncachedHeader(key);
      this.#headers.put(this.#cacheGroup, key, known);
    }
    return known === 'absent' ? undefined : known;
  }

  /** The database key that `get` or `header` would look up, or undefined if it would need none. */
  uncachedKey({ key, needsValue }: KeyRead): Buffer | undefined {
    const known = this.#headers.get(this.#cacheGroup, key);
    const isCached =
      known !== undefined && (!needsValue || known === 'absent' || this.#values.has(this.#cacheGroup, key, known));
    if (isCached || this.#overlay?.has(overlayKey(key)) === true) return undefined;
    return valueKey(this.#partition, this.#area, key);
  }

  /** Like `cached`, without the value and the content type. */
  cachedHeader(key: Uint8Array): ValueRecord | undefined {
    const header = this.#headers.get(this.#cacheGroup, key);
    if (header === undefined || header === 'absent') return undefined;
    const { revision, generation, expiresAt } = header;
    return { value: noBytes, contentType: '', revision, generation, expiresAt };
  }

  range(range: ValueRange): Promise<ValuePage> {
    // The counts include the keys that a split has moved, until they are deleted.
    const isCount = range.countOnly === true && range.hashMax === undefined && !range.reverse && !range.folding;
    return isCount ? this.#keys.counts.count(range) : this.#page(range);
  }

  #page(range: ValueRange): Promise<ValuePage> {
    const [database, partition, area] = [this.#database, this.#partition, this.#area];
    const index = (this.#index ??= new KeyIndex(this.#caches.keys));
    const isCold = (key: Uint8Array): boolean => this.#prefetcher.isCold(partition, { key, needsValue: true });
    // Safety: the cache serves a record only to its own group and revision, so one that arrives late is never used.
    const group = this.#cacheGroup;
    const cache = (key: Uint8Array, record: ValueRecord): void => this.#values.put(group, key, record);
    const keys = this.#keys;
    const overlay = this.#overlay;
    return readValues({ database, partition, area, index, keys, isCold, cache, overlay, reader: this }, range);
  }

  /** A copy of a part of the overlay. */
  staged(bounds: NameBounds): StagedValue[] {
    return stagedWithin(this.#overlay, bounds);
  }

  expiringKeys(range: TimeRange): Promise<readonly ExpiringKey[]> {
    const order: TimeOrder<ExpiringKey> = {
      database: this.#database,
      place: { partition: this.#partition, area: this.#area },
      prefix: expiryPrefix,
      decode: decodeExpiryEntry,
      positionOf: ({ key, expiresAt }) => ({ at: expiresAt, name: key }),
      isLive: ({ key, expiresAt }) => this.header(key)?.expiresAt === expiresAt,
      staged: () => this.#stagedExpiries(),
    };
    return readTimeOrder(order, range);
  }

  /** Makes the write visible to reads, and returns its overlay key. */
  stage(ordinal: number, write: ValueWrite): string {
    const record = write.type === 'put' ? write.record : undefined;
    const name = overlayKey(write.key);
    const after = record && headerOf(record);
    // The state machine has just read the key's header, so that is usually cached.
    let before = this.#headers.put(this.#cacheGroup, write.key, after ?? 'absent');
    if (before === undefined && this.#keys.needsPrevious(name)) before = this.#uncachedHeader(write.key);
    this.#keys.write(name, before === 'absent' ? undefined : before, after);
    const overlay = (this.#overlay ??= new Map());
    const keysBefore = overlay.size;
    overlay.set(name, { ordinal, record });
    if (overlay.size === keysBefore) this.#overwritingOrdinal = ordinal;
    this.#index?.write(name, record !== undefined);
    return name;
  }

  /**
   * Adds the writes to a batch whose last change has the ordinal `batchEnd`, and returns the bytes added. Omits a value
   * that a later change in the batch overwrites: the batch is atomic, so that value could never be read. The rows of
   * system tables are not omitted in this way, because that would save very little CPU time.
   */
  encode(change: StagedValues, batchEnd: number, batch: DatabaseBatch, scratch: Scratch): number {
    const { ordinal, area } = change;
    const partition = this.#partition;
    let bytes = 0;
    let position = 0;
    for (const write of change.writes) {
      if (!isValueWrite(write)) continue;
      const { key, expiresBefore } = write;
      const name = change.overlayKeys[position++] as string;
      // Even for an omitted value: the later write knows only this write's expiry time.
      if (expiresBefore !== 0) {
        batch.delete(timedKey({ partition, area }, expiryPrefix, expiresBefore, key));
        bytes += key.length;
      }
      const newest = ordinal < this.#overwritingOrdinal ? (this.#overlay?.get(name)?.ordinal ?? 0) : 0;
      if (newest > ordinal && newest <= batchEnd) continue;
      bytes += encodeWrite(write, partition, area, batch, scratch);
    }
    return bytes;
  }

  /** Drops durable writes from the overlay, except for keys that a later change has written again. */
  durable({ ordinal, overlayKeys }: StagedValues): void {
    for (const name of overlayKeys) if (this.#overlay?.get(name)?.ordinal === ordinal) this.#overlay.delete(name);
  }

  /** Cheaper than deleting each key, because V8 rebuilds a small Map after every few deletes. */
  allDurable(): void {
    this.#overlay = undefined;
  }

  /** Switches to the values of a snapshot. */
  install(area: Area): void {
    this.#overlay = undefined;
    this.#replacedCacheGroup = this.#cacheGroup;
    this.#cacheGroup = this.#headers.newGroup(false);
    this.#index?.close();
    this.#index = undefined;
    this.#area = area;
    this.#keys.close();
    this.#keys = this.#newKeys(false);
  }

  /** Frees the cached headers of records that were deleted from the inactive area. */
  swept(storedKeys: readonly Buffer[]): void {
    if (this.#replacedCacheGroup === undefined) return;
    for (const key of storedKeys.map(userKeyOf)) {
      if (key !== undefined) this.#headers.forget(this.#replacedCacheGroup, key);
    }
  }

  #newKeys(isEmpty: boolean): GroupKeys {
    return new GroupKeys({
      database: this.#database,
      partition: this.#partition,
      area: this.#area,
      headers: this.#headers,
      cacheGroup: this.#cacheGroup,
      overlay: () => this.#overlay,
      budget: this.#caches.counts,
      upkeep: this.#caches.upkeep,
      isEmpty,
    });
  }

  #uncachedHeader(key: Uint8Array): CachedHeader {
    const staged = this.#overlay?.get(overlayKey(key));
    return cachedHeaderOf(staged === undefined ? this.#stored(key) : staged.record);
  }

  #stored(key: Uint8Array): ValueRecord | undefined {
    const stored = valueKey(this.#partition, this.#area, key);
    // Verification is slow even in the page cache, and a prefetch would not shorten it.
    const value = this.#prefetcher.timed(stored, (stop) => this.#database.get(stored, stop));
    return value === undefined ? undefined : decodeValue(stored, value);
  }

  /**
   * Reads a key whose newest header is known. Its table blocks need no verification: the record's checksum covers its
   * content, and the header reveals a missing record or an older version.
   */
  #storedAs(key: Uint8Array, newest: RecordHeader | undefined): ValueRecord | undefined {
    const database = this.#database;
    const stored = valueKey(this.#partition, this.#area, key);
    const value = this.#prefetcher.timed(stored, () =>
      database.getUnverified === undefined ? database.get(stored) : database.getUnverified(stored),
    );
    const found = value === undefined ? undefined : decodeValue(stored, value);
    if (newest?.revision === found?.revision && newest?.expiresAt === found?.expiresAt) return found;
    const problem = `a read found the key ${describe(found)}, but its latest write left it ${describe(newest)}`;
    throw new StorageCorruption(`partition ${this.#partition}: ${problem}`, this.#partition);
  }

  *#stagedExpiries(): Iterable<ExpiringKey> {
    for (const [name, { record }] of this.#overlay ?? []) {
      if (record === undefined || record.expiresAt === 0) continue;
      const { expiresAt, revision, generation } = record;
      yield { key: keyOfOverlay(name), expiresAt, revision, generation };
    }
  }
}

export function isValueWrite(write: StateWrite): write is ValueWrite {
  return write.type === 'put' || write.type === 'delete';
}

/** The size of the value and its expiry index entry in a batch, as an estimate for queue limits. */
export function valueWriteBytes(write: ValueWrite): number {
  if (write.type === 'delete') return valueRecordBytes(write.key, undefined);
  const indexBytes = write.record.expiresAt === 0 ? 0 : valueRecordBytes(write.key, undefined);
  return valueRecordBytes(write.key, write.record) + indexBytes;
}

function encodeWrite(
  write: ValueWrite,
  partition: PartitionId,
  area: Area,
  batch: DatabaseBatch,
  scratch: Scratch,
): number {
  const { key } = write;
  if (write.type === 'delete') {
    batch.delete(valueKey(partition, area, key));
    return key.length;
  }
  const bytes = putRecord(batch, encodeValue(scratch, partition, area, key, write.record));
  const { expiresAt, revision, generation } = write.record;
  if (expiresAt === 0) return bytes;
  return (
    bytes + putRecord(batch, encodeExpiryEntry(scratch, { partition, area }, { key, expiresAt, revision, generation }))
  );
}

function cachedHeaderOf(record: ValueRecord | undefined): CachedHeader {
  return record === undefined ? 'absent' : headerOf(record);
}

function describe(header: Pick<RecordHeader, 'revision' | 'expiresAt'> | undefined): string {
  if (header === undefined) return 'absent';
  return `at revision ${header.revision}${header.expiresAt === 0 ? '' : ` with expiry time ${header.expiresAt}`}`;
}

const noBytes = Buffer.alloc(0);
