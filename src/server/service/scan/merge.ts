/**
 * Merges the keys of all partitions into one order. docs/internals/scans.md explains how a scan works. The response to
 * one read of a partition is a "chunk" there, and a "page" in this file.
 *
 * The parts, from the caller down:
 *
 * - `delivery.ts` calls `scan`, and turns its items into the client's page or stream. It waits for a locked key, and
 *   starts another merge after a split. `cursor.ts` lets a later request continue, and `at-instant.ts` makes all reads show one instant.
 * - `scan` keeps the next key of each partition in a `KeyHeap`, and delivers the first of them.
 * - A `Stream` buffers the items of one partition, and knows where its next page starts. When one has run dry (its
 *   buffer is empty), `readAhead` refills all that have at most a quarter of a page left.
 * - `partition-reads.ts` implements the reads of `ScanPorts`: it sends them to the leaders, and accounts for memory.
 *
 * Invariants:
 *
 * - Every partition's next key is known whenever an item is delivered, so no key is skipped.
 * - A page starts right after the previous one, so no key is repeated, even across leader changes.
 * - The merge does not make its pages show one moment. That is up to the ports through which it reads.
 * - A partition buffers at most one page and a quarter, apart from *oversized* values, which are larger than a page.
 *
 * A stream that has no item to offer takes part in the merge with a `Placeholder` key:
 *
 * - `deferred`: once oversized values total `scanBytesMax`, partitions fetch only their next key. The value is fetched
 *   when the merge reaches that key.
 * - `gap`: a page was empty, as when all its keys had expired. The last key that it passed tells the caller how far the
 *   scan has come, so that the caller can end its own page there.
 * - `lock`: a stalled transaction has locked the key, and the scan ends there.
 *
 * Folders: with a delimiter, a partition returns one key of each folder, and the merge delivers each folder once.
 */
import { asBuffer, prefixEnd, successor } from '../../../base/bytes.ts';
import type { KvOutcome } from '../../../cluster/routing/requests.ts';
import type { SharedOutcomes } from '../../../cluster/routing/shared-read-messages.ts';
import { afterFolder, afterKey, folderOf, isEmptyRange, isInFolder } from '../../../core/kv/folders.ts';
import type { Folding, KeyRange, KeyValue, RangePage } from '../../../core/kv/types.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { AccessBounds } from '../access.ts';
import { KeyHeap } from './key-heap.ts';

/** The keys with `from` <= key < `to` in byte order. Without `to` there is no upper bound. */
export interface ScanQuery {
  readonly from: Buffer;
  readonly to: Buffer | undefined;
  readonly reverse: boolean;
  readonly keysOnly: boolean;
  /** See `KeyRange.sizesOnly`. */
  readonly sizesOnly?: boolean;
  /** Items will be shown with their content type, remaining TTL and whether they are leased. */
  readonly metadata?: boolean;
  readonly folding?: Folding | undefined;
}

export interface PageRead {
  readonly partition: PartitionId;
  readonly range: KeyRange;
}

export interface ScanPorts {
  readonly partitions: readonly PartitionId[];
  readonly read: (partition: PartitionId, range: KeyRange) => Promise<KvOutcome>;
  /**
   * Reads several partitions with one request per node. Their pages have at most `bytesEach` on average. A partition
   * without an outcome is read with `read`.
   */
  readonly readShared?: (reads: readonly PageRead[], bytesEach: number) => Promise<SharedOutcomes>;
  /** Is called with each page that was read. */
  readonly onPage?: (partition: PartitionId, page: RangePage) => void;
  /** Receives the items that were read but are not delivered, because their folder was delivered before. */
  discard?(item: ScanItem): void;
  /** The scan ends at a key that a stalled transaction has locked, instead of waiting. See `ScanProgress.lock`. */
  readonly stopsAtLock?: boolean;
  /** Each page reports its log position. */
  readonly reportsPoint?: boolean;
  readonly limits: ScanLimits;
  /** A response from another node must fit in one frame. */
  readonly frameBytesMax: number;
}

export interface ScanLimits {
  /** The limit on all pages that one scan buffers. A page always has at least one value. */
  readonly scanBytesMax: number;
  readonly scanPieceKeysMax: number;
  /** The most pages that one scan requests concurrently with `read`. */
  readonly scanPiecesAtOnce: number;
  /** Counts towards the size of each value in a response. */
  readonly contentTypeBytesMax: number;
}

export interface ScanItem extends KeyValue {
  /** The log time of the item's response, in ms. It converts `expiresAt` to wall time. */
  readonly logTime: number;
  /** If set, the item stands for this folder. `key` is then one of the folder's keys, and `record` is meaningless. */
  readonly folder: Buffer | undefined;
}

/** The state of a scan as of the items that it has yielded. */
export interface ScanProgress {
  /** Set if expired keys follow the last item: every key up to and including this one is done. */
  passed?: Uint8Array | undefined;
  /** Set once a partition's page has ended among expired or deleted keys, so further reads may find few items. */
  isSlow?: boolean;
  /** Set once the scan has finished its reads, so that the items just yielded are its last. */
  hasEnded?: boolean;
  /** Set if the scan has ended at this locked key. Every key before it is done. */
  lock?: { readonly partition: PartitionId; readonly key: Uint8Array };
}

/** A read from a partition failed, which ends the scan. */
export class ScanFailure extends Error {
  override readonly name = 'ScanFailure';
  readonly outcome: KvOutcome;

  constructor(outcome: KvOutcome) {
    super(`unexpected response from a partition: ${outcome.type}`);
    this.outcome = outcome;
  }
}

/**
 * Keys are spread by hash, so the standard deviation of a partition's share is about the square root of an even share.
 * With this margin, a few percent of the scans over twelve partitions need a second read. A larger margin would make
 * every scan read more keys that it does not deliver.
 */
const shareDeviations = 2.5;
/** Added to a share, because the merge must also know the key that follows a partition's last delivered one. */
const spareKeys = 2;
/** The fewest keys to ask of a partition that has run dry, or a scan with a low limit could need many tiny pages. */
const pageKeysMin = 8;
const pageBytesMin = 16 * 1024;
/** An upper bound for the version, times and lengths of one value in a response. */
const valueFieldsBytes = 64;

/**
 * Yields the items in order, as many at a time as are available. At a gap the list may be empty. `wanted` is how many
 * the caller will take, if that is known. Updates `progress`. Throws a ScanFailure.
 */
export async function* scan(
  query: ScanQuery,
  ports: ScanPorts,
  wanted = Infinity,
  progress: ScanProgress = {},
): AsyncGenerator<readonly ScanItem[]> {
  if (isEmptyRange(query)) return;
  const options = { ports, oversized: { bytes: 0 }, wanted, progress, ...pageSize(ports, wanted) };
  // One object for all partitions, so that a shared read encodes it once.
  const range = firstRange(query, options);
  const streams = ports.partitions.map((partition) => new Stream(partition, range, options));
  const heap = new KeyHeap<{ readonly key: Uint8Array; readonly stream: Stream; readonly losesTies: boolean }>(
    query.reverse,
  );
  const add = (stream: Stream): void => {
    const key = stream.nextKey();
    // Safety: a gap of a split's parent can end at a moved row, whose key the child has. The caller continues after a
    // gap's key, so that key must be delivered first.
    if (key !== undefined) heap.push({ key, stream, losesTies: stream.placeholder === 'gap' });
  };
  await readAhead(streams, options);
  streams.forEach(add);
  let ready: ScanItem[] = [];
  let delivered = 0;
  let folder: Buffer | undefined;
  for (let head = heap.pop(); head !== undefined; head = heap.pop()) {
    const { stream } = head;
    const item = stream.take();
    if (item !== undefined && isInFolder(item.key, folder)) ports.discard?.(item);
    else if (item !== undefined) {
      ready.push(item);
      folder = item.folder;
      progress.passed = undefined;
    } else if (folder !== undefined && isInFolder(head.key, folder)) stream.skip(folder);
    else if (stream.placeholder === 'gap') progress.passed = head.key;
    else if (stream.placeholder === 'lock') {
      progress.lock = { partition: stream.partition, key: head.key };
      break;
    }
    if (stream.isDry()) {
      // Deliver first: a caller that has enough must not wait for another read.
      if (ready.length > 0 || stream.placeholder === 'gap') yield ready;
      delivered += ready.length;
      ready = [];
      stream.growToShareOf(delivered);
      if (item === undefined) await stream.readPage();
      else await readAhead(streams, options);
    }
    add(stream);
  }
  progress.hasEnded = true;
  if (ready.length > 0) yield ready;
}

/**
 * A page must fit in a frame: half of it is for keys and values, and a quarter for their metadata. A larger value is
 * sent alone, and the configuration rules ensure that it fits.
 */
function pageSize({ partitions, limits, frameBytesMax }: ScanPorts, wanted: number): ScanPageSize {
  const even = wanted / partitions.length;
  const share = Math.ceil(Math.min(wanted, even + shareDeviations * Math.sqrt(even))) + spareKeys;
  const keysInFrame = Math.floor(frameBytesMax / 4 / (limits.contentTypeBytesMax + valueFieldsBytes));
  const bytes = Math.max(pageBytesMin, Math.floor(limits.scanBytesMax / partitions.length));
  const limitMax = Math.max(1, Math.min(limits.scanPieceKeysMax, keysInFrame));
  return {
    limit: Math.min(limitMax, share),
    limitMax,
    bytesMax: Math.min(bytes, Math.floor(frameBytesMax / 2)),
  };
}

function firstRange(query: ScanQuery, { ports, limit, bytesMax }: StreamOptions): KeyRange {
  const { from, to, reverse, keysOnly, folding, metadata = false } = query;
  return {
    from,
    to,
    reverse,
    keysOnly,
    limit,
    bytesMax,
    ...(folding && { folding }),
    ...(query.sizesOnly === true && { sizesOnly: true }),
    ...(metadata && { markLeased: true }),
    ...(ports.stopsAtLock === true && { stopsAtLock: true }),
    ...(ports.reportsPoint === true && { reportsPoint: true }),
  };
}

/** Partitions run dry at about the same time, so all that are low are read together. */
async function readAhead(streams: readonly Stream[], { ports, oversized, bytesMax }: StreamOptions): Promise<void> {
  const atOnce = ports.limits.scanPiecesAtOnce;
  let low = streams.filter((stream) => stream.isLow());
  if (ports.readShared !== undefined && oversized.bytes === 0 && low.length > 0) {
    // Allow twice a page per partition. The extra pages add up to `scanBytesMax`, the allowance for oversized values.
    const outcomes = await ports.readShared(low, 2 * bytesMax);
    low = low.filter((stream, at) => {
      const outcome = outcomes[at];
      if (outcome !== undefined) stream.addPage(outcome);
      return outcome === undefined;
    });
  }
  const waiting = low.values();
  const work = async (): Promise<void> => {
    for (const stream of waiting) await stream.readAhead();
  };
  const done = await Promise.allSettled(Array.from({ length: Math.min(atOnce, low.length) }, work));
  const failed = done.find((one) => one.status === 'rejected');
  if (failed !== undefined) throw failed.reason;
}

type ScanPageSize = Pick<KeyRange, 'limit' | 'bytesMax'> & { readonly limitMax: number };

interface StreamOptions extends ScanPageSize {
  readonly ports: ScanPorts;
  readonly wanted: number;
  readonly progress: ScanProgress;
  /** Shared by all streams of a scan. */
  readonly oversized: { bytes: number };
}

/** A key whose value was not fetched, the last of some expired keys, or a locked key. */
interface Placeholder {
  readonly type: 'deferred' | 'gap' | 'lock';
  readonly key: Uint8Array;
}

/** One partition's keys, page by page. */
class Stream implements PageRead {
  readonly partition: PartitionId;
  readonly #options: StreamOptions;
  #range: KeyRange;
  /** In reverse order: the next item is the last. */
  #items: ScanItem[] = [];
  #bytes = 0;
  /** Stands in for the next item. `#items` is then empty. */
  #placeholder: Placeholder | undefined;
  #ended = false;
  #itemsRead = 0;

  constructor(partition: PartitionId, range: KeyRange, options: StreamOptions) {
    this.partition = partition;
    this.#options = options;
    this.#range = range;
  }

  /** The range and the limits of the next page to read. */
  get range(): KeyRange {
    return this.#range;
  }

  get placeholder(): Placeholder['type'] | undefined {
    return this.#placeholder?.type;
  }

  /** Once a page has been read, this is undefined only if the partition has no more keys in the range. */
  nextKey(): Uint8Array | undefined {
    return this.#placeholder?.key ?? this.#items.at(-1)?.key;
  }

  /** Removes and returns the next item. Returns undefined if a placeholder stands in for it. */
  take(): ScanItem | undefined {
    const item = this.#items.pop();
    if (item !== undefined) this.#account(item, -1);
    return item;
  }

  /** Continues after `folder`. Call it when the placeholder lies in a folder that is already listed. */
  skip(folder: Buffer): void {
    this.#placeholder = undefined;
    this.#range = afterFolder(this.#range, folder);
    this.#ended = isEmptyRange(this.#range);
  }

  /** Whether the buffer is empty although the partition may have more keys. */
  isDry(): boolean {
    return !this.#ended && this.#items.length === 0;
  }

  isLow(): boolean {
    if (this.#ended || this.#placeholder !== undefined) return false;
    return this.#items.length <= this.#options.limit / 4 && this.#bytes <= this.#options.bytesMax / 4;
  }

  /**
   * Enlarges the next page of a partition that has run dry. Tags can put most of a range into one partition, so it is
   * expected to supply the same share of the remaining items as of those delivered so far.
   */
  growToShareOf(delivered: number): void {
    if (delivered === 0 || this.#itemsRead === 0) return;
    const { wanted, limitMax } = this.#options;
    const expected = Math.ceil((wanted - delivered) * Math.min(1, this.#itemsRead / delivered));
    const limit = Math.min(limitMax, Math.max(pageKeysMin, expected));
    if (limit > this.#range.limit) this.#range = { ...this.#range, limit };
  }

  async readAhead(): Promise<void> {
    const { oversized, ports } = this.#options;
    if (oversized.bytes < ports.limits.scanBytesMax) await this.readPage();
    else if (this.isDry()) await this.#readKey();
  }

  async readPage(): Promise<void> {
    this.addPage(await this.#options.ports.read(this.partition, this.#range));
  }

  /** Takes the outcome of reading `range`. */
  addPage(outcome: KvOutcome): void {
    const items = this.#itemsOf(outcome);
    if (items.length === 0) return;
    for (const item of items) this.#account(item, 1);
    this.#items = [...items.reverse(), ...this.#items];
    this.#itemsRead += items.length;
    if (items.filter(({ folder }) => folder !== undefined).length > items.length / 2) this.#askForTheRest();
  }

  /**
   * A large folder has keys in every partition, so a partition's share of the folders can be all of them. Asking for
   * the rest at once takes two round trips for a page, where fair shares would take one per partition.
   */
  #askForTheRest(): void {
    const { wanted, limit, limitMax } = this.#options;
    this.#range = { ...this.#range, limit: Math.min(limitMax, Math.max(limit, wanted - this.#itemsRead)) };
  }

  /**
   * Reads only the next key, as a placeholder. The next page starts at that key, so a key that is written meanwhile
   * cannot appear before it and break the order.
   */
  async #readKey(): Promise<void> {
    const range = { ...this.#range, keysOnly: true, limit: 1 };
    const [item] = this.#itemsOf(await this.#options.ports.read(this.partition, range));
    if (item === undefined) return;
    // Copied, because the key may be a view of a larger buffer.
    const key = Buffer.from(item.key);
    this.#placeholder = { type: 'deferred', key };
    this.#range = startingAt(this.#range, key);
    this.#ended = false;
  }

  /** Returns a page's items and moves the range past them. Sets a placeholder if keys remain but no item is at hand. */
  #itemsOf(outcome: KvOutcome): ScanItem[] {
    if (outcome.type !== 'values') throw new ScanFailure(outcome);
    this.#options.ports.onPage?.(this.partition, outcome.page);
    const { values, moreAfter, lockedAt } = outcome.page;
    const { logTime } = outcome;
    const items = values.map(({ key, record, leased, valueBytes }) => ({
      key,
      record,
      leased,
      valueBytes,
      logTime,
      folder: folderOf(key, this.#range.folding),
    }));
    const last = items.at(-1);
    let next: Placeholder | undefined;
    if (lockedAt !== undefined) {
      this.#range = startingAt(this.#range, lockedAt);
      next = { type: 'lock', key: lockedAt };
    } else if (moreAfter !== undefined) {
      this.#range = startingAfter(this.#range, moreAfter, last?.folder);
      next = { type: 'gap', key: moreAfter };
      if (last === undefined || Buffer.compare(last.key, moreAfter) !== 0) this.#options.progress.isSlow = true;
    }
    this.#ended = next === undefined || isEmptyRange(this.#range);
    this.#placeholder = last === undefined && this.#items.length === 0 && !this.#ended ? next : undefined;
    return items;
  }

  #account({ key, record }: ScanItem, sign: 1 | -1): void {
    const bytes = key.length + record.value.length;
    this.#bytes += sign * bytes;
    if (bytes > this.#options.bytesMax) this.#options.oversized.bytes += sign * bytes;
  }
}

/** The rest of a range from `key` on, in the direction of reading. */
export function startingAt<Range extends KeyRange | ScanQuery>(range: Range, key: Uint8Array): Range {
  return range.reverse ? { ...range, to: successor(key) } : { ...range, from: asBuffer(key) };
}

/** Safety: only a folder that is `listed` is skipped. `key` may be an expired or deleted key of the next folder. */
function startingAfter(range: KeyRange, key: Uint8Array, listed: Buffer | undefined): KeyRange {
  return listed !== undefined && isInFolder(key, listed) ? afterFolder(range, listed) : afterKey(range, key);
}

export function prefixBounds(prefix: Uint8Array): AccessBounds {
  return { from: prefix, to: prefixEnd(prefix) };
}
