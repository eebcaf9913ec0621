/**
 * Reads values in key order by merging a database scan with the staged values, which take precedence. Both are captured
 * when the read starts, so it sees the state at one point in time.
 */
import { keyHash } from '../../core/kv/key-hash.ts';
import { afterFolder, afterKey, folderOf, isEmptyRange, isInFolder } from '../../core/kv/folders.ts';
import {
  isExpired,
  type ExpiringKey,
  type KeyValue,
  type RecordHeader,
  type ValueRecord,
} from '../../core/kv/types.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { ValuePage, ValueRange } from '../../core/ports/storage.ts';
import type { DatabaseReader, DatabaseRecord, ScanRange } from '../database.ts';
import { areaPrefixBytes, valueKey, valuesEnd, type Area } from '../format/keys.ts';
import { decodeValue } from '../format/value-record.ts';

/** Undefined for a key that is deleted. */
export type StagedValue = readonly [key: Buffer, record: ValueRecord | undefined];

export interface RangeSource {
  /** With folders, a snapshot taken when the read starts. Any other read is one scan, which starts in the call. */
  readonly database: DatabaseReader;
  readonly partition: PartitionId;
  readonly area: Area;
  /** Captured at the same time, in any order, with each key at most once. */
  readonly staged: Iterable<StagedValue>;
  /** The header that a stored key had at that time. With it, the scan reads no values. */
  readonly headerOf?: (key: Buffer) => RecordHeader;
}

/** `page` may already hold the values before `range`. */
export async function readRange(
  source: RangeSource,
  range: ValueRange,
  page = new RangePageBuilder(range),
): Promise<ValuePage> {
  const { headerOf } = source;
  const staged = stagedWithin(source.staged, range);
  let next = 0;
  // Usually enough for the page. Reading further ahead would be wasted work.
  const atOnce = range.limit + 1 + staged.length;
  // Stored records are larger than what the page counts of them.
  const size =
    range.isBulk === true ? { atOnce, bulkBytes: Math.ceil(1.25 * range.bytesMax), isListing: false } : { atOnce };
  const omits = headerOf && { keysOnly: true, omittedBytes: () => page.unusedBytes };
  const chunks =
    range.folding === undefined ? storedWithin(source, range, { ...size, ...omits }) : skipFolders(source, range, page);
  let last: Buffer | undefined;
  for await (const chunk of chunks) {
    for (const [storedKey, value] of chunk) {
      const stored = storedKey.subarray(areaPrefixBytes);
      // A scan includes its upper bound, but a range does not.
      if (stored.length === range.to?.length && stored.equals(range.to)) continue;
      let isShadowed = false;
      for (; next < staged.length; next += 1) {
        const [key, record] = staged[next] as StagedValue;
        const order = compare(key, stored, range);
        if (order > 0) break;
        if (order === 0) isShadowed = true;
        if (!page.add(key, record)) return page.partial();
      }
      if (isShadowed) {
        if (!page.charge(value.length)) return page.partial(stored);
      } else if (headerOf !== undefined) {
        if (!page.addHeader(stored, headerOf(stored))) return page.partial();
      } else if (!page.add(stored, decodeValue(storedKey, value))) return page.partial();
      last = stored;
    }
    if (last !== undefined && range.isLate?.() === true) return page.partial(last);
  }
  for (; next < staged.length; next += 1) {
    const [key, record] = staged[next] as StagedValue;
    if (!page.add(key, record)) return page.partial();
  }
  return page.complete();
}

function storedWithin(
  source: RangeSource,
  range: ValueRange,
  size: Omit<ScanRange, 'from' | 'to'>,
): AsyncIterable<readonly DatabaseRecord[]> {
  const [from, to] = scanEnds(source, range);
  return source.database.scanChunks({ from, to, reverse: range.reverse, isListing: true, hasTextKeys: true, ...size });
}

/**
 * The stored records in short runs. A run that ends inside a folder that the page has listed is followed by a seek past
 * that folder. Runs double while every record is of use, and shrink again where folders are large.
 */
async function* skipFolders(
  source: RangeSource,
  range: ValueRange,
  page: RangePageBuilder,
): AsyncGenerator<readonly DatabaseRecord[]> {
  let limit = 2;
  for (let rest = range; !isEmptyRange(rest);) {
    const skippedBefore = page.skipped;
    const run: DatabaseRecord[] = [];
    let bytes = 0;
    for await (const chunk of storedWithin(source, rest, { limit })) {
      run.push(...chunk);
      bytes += chunk.reduce((sum, [, value]) => sum + value.length, 0);
      if (bytes > range.bytesMax && run.length > 1) break;
    }
    const last = run.at(-1)?.[0].subarray(areaPrefixBytes);
    if (last === undefined) return;
    // The database includes the upper bound, which a reverse read has already passed.
    const { to } = rest;
    yield run.filter(([key]) => to === undefined || key.subarray(areaPrefixBytes).compare(to) < 0);
    // A run of one record is never cut short, however large it is.
    if (run.length < limit && (bytes <= range.bytesMax || run.length === 1)) return;
    const { folder } = page;
    rest = folder !== undefined && isInFolder(last, folder) ? afterFolder(rest, folder) : afterKey(rest, last);
    limit = Math.min(runRecordsMax, Math.max(2, 2 * (run.length - (page.skipped - skippedBefore))));
  }
}

const runRecordsMax = 256;

function scanEnds({ partition, area }: RangeSource, { from, to }: ValueRange): readonly [from: Buffer, to: Buffer] {
  return [
    valueKey(partition, area, from),
    to === undefined ? valuesEnd(partition, area) : valueKey(partition, area, to),
  ];
}

function stagedWithin(staged: Iterable<StagedValue>, range: ValueRange): readonly StagedValue[] {
  const { from, to } = range;
  const within = [...staged].filter(
    ([key]) => Buffer.compare(key, from) >= 0 && (to === undefined || Buffer.compare(key, to) < 0),
  );
  return within.sort(([one], [other]) => compare(one, other, range));
}

function compare(one: Uint8Array, other: Uint8Array, { reverse }: ValueRange): number {
  return reverse ? Buffer.compare(other, one) : Buffer.compare(one, other);
}

/** Each folder can cost a seek, so this bounds the duration of one read. */
const pageFoldersMax = 100;
/** Bounds the values that one read passes but does not return: those of listed, expired and just overwritten keys. */
const unusedBytesMax = 4 * 1024 * 1024;

export class RangePageBuilder {
  /** The folder of the last value, whose other keys are left out. */
  folder: Buffer | undefined;
  /** How many keys were left out for that reason. */
  skipped = 0;
  /** Receives the whole record of each value that the page takes. */
  onValue: ((key: Buffer, record: ValueRecord) => void) | undefined;
  readonly #range: ValueRange;
  readonly #values: KeyValue[] = [];
  readonly #expired: ExpiringKey[] = [];
  #bytes = 0;
  #folders = 0;
  #unusedBytes = 0;
  #last: Buffer | undefined;

  constructor(range: ValueRange) {
    this.#range = range;
  }

  /** The number of values so far. */
  get length(): number {
    return this.#values.length;
  }

  get unusedBytes(): number {
    return this.#unusedBytes;
  }

  /** Like `add`, for a page without values. */
  addHeader(key: Buffer, { valueBytes, revision, generation, expiresAt }: RecordHeader): boolean {
    return this.add(key, { value: noBytes, contentType: '', revision, generation, expiresAt }, valueBytes);
  }

  /** Returns false, without adding the record, if the page is full. The first value always fits. */
  add(key: Buffer, record: ValueRecord | undefined, valueBytes = record?.value.length ?? 0): boolean {
    if (record === undefined) return true;
    if (isInFolder(key, this.folder)) {
      this.skipped += 1;
      this.charge(valueBytes);
      return true;
    }
    if (this.#unusedBytes > unusedBytesMax) return false;
    if ((this.#expired.at(-1)?.expiresAt ?? 0) > (this.#range.endsAtExpiryAfter ?? Infinity)) return false;
    const { hashMax } = this.#range;
    if (hashMax !== undefined && keyHash(key) > hashMax) {
      this.charge(key.length + valueBytes);
      this.#last = key;
      return true;
    }
    const taken = isExpired(record, this.#range.expiredBy)
      ? this.#addExpired(key, record, valueBytes)
      : this.#addValue(key, record, valueBytes);
    if (taken) this.#last = key;
    return taken;
  }

  /** Counts a value that was read and is not returned. Returns whether the page may read on. */
  charge(bytes: number): boolean {
    this.#unusedBytes += bytes;
    return this.#unusedBytes <= unusedBytesMax;
  }

  #addExpired(key: Buffer, { revision, generation, expiresAt }: ValueRecord, valueBytes: number): boolean {
    if (this.#expired.length >= this.#range.expiredMax) return false;
    this.#expired.push({ key, revision, generation, expiresAt });
    this.charge(valueBytes);
    return true;
  }

  #addValue(key: Buffer, record: ValueRecord, valueBytes: number): boolean {
    const { limit, bytesMax, folding, sizesOnly = false } = this.#range;
    const folder = folderOf(key, folding);
    const keysOnly = this.#range.keysOnly || sizesOnly || folder !== undefined;
    const bytes = key.length + (keysOnly ? 0 : valueBytes);
    if (this.#values.length > 0 && (this.#values.length >= limit || this.#bytes + bytes > bytesMax)) return false;
    if (folder !== undefined && ++this.#folders > pageFoldersMax) return false;
    if (keysOnly) this.charge(valueBytes);
    const shown = keysOnly ? withoutValue(record, this.#range) : record;
    this.#values.push(sizesOnly ? { key, record: shown, valueBytes } : { key, record: shown });
    this.onValue?.(key, record);
    this.#bytes += bytes;
    this.folder = folder;
    return true;
  }

  /** The page ends early, and the next one starts after `last`. */
  partial(last = this.#last): ValuePage {
    return { values: this.#values, expired: this.#expired, moreAfter: last };
  }

  complete(): ValuePage {
    return { values: this.#values, expired: this.#expired, moreAfter: undefined };
  }
}

function withoutValue(record: ValueRecord, { markLeased }: ValueRange): ValueRecord {
  const { contentType, revision, generation, expiresAt } = record;
  return { value: noBytes, contentType: markLeased === true ? contentType : '', revision, generation, expiresAt };
}

const noBytes = Buffer.alloc(0);
