/**
 * The scans of one run of a transaction's function. Each page comes with a mark, which the commit compares.
 *
 * Safety: the marks cover every position that a scan has passed, so the commit fails if a key there was added, changed
 * or deleted. A function that stops early has not passed the rest of its last page, and must not conflict with writes
 * there. That mark is narrowed to the part that was read. Where the client cannot do that by itself, it reads the part
 * again, and takes the new mark only if the part still holds the same items.
 */
import { isUtf8 } from 'node:buffer';
import { rangesMax } from '../../api/limits.ts';
import { isEventLoopTurnOver } from '../../base/event-loop-turns.ts';
import { invalidArgument } from '../flotilla-error.ts';
import { contains, folderOf, partAfter, partThrough } from '../keys/key-range.ts';
import type { KeySpace } from '../keys/key-space.ts';
import {
  checkedPageSize,
  isSetByApplication,
  type FetchedPage,
  type Listing,
  type PageRequest,
  type ScanItem,
} from '../keys/scan.ts';
import { contentOf, keyOf, withJson } from '../keys/values.ts';
import { clientLimits } from '../limits.ts';
import type { ScanEntry, ScanKey } from '../options.ts';
import { bytesNamed, nameOf } from './key-names.ts';
import { narrowMark } from './narrow-mark.ts';
import type { BufferedTxWrite, WriteBuffer } from './write-buffer.ts';

export interface RangeSource {
  readonly keys: KeySpace;
  /** The function's writes so far. */
  readonly buffer: WriteBuffer;
  /** The pages that all scans of the run have requested. */
  readonly pages: { count: number };
  /** Fetches a page of `range`, which is a part of the scan `whole`. Keys are relative to the namespace. */
  readonly fetch: (whole: Listing, range: Listing, request: PageRequest) => Promise<FetchedPage>;
  /** Lets the event loop run. The scan counts as a read in flight meanwhile. */
  readonly waitForEventLoopTurn: () => Promise<void>;
  /** Receives each entry that shows a write of the function. */
  readonly onOwnEntry: (entry: object, write: BufferedTxWrite) => void;
  /** Throws once the function has returned. */
  readonly checkOpen: () => void;
}

export interface ScannedRange {
  /** The range that the function asked for. */
  readonly whole: Listing;
  /** The part of it that the function has read. */
  readonly read: Listing;
  readonly marks: readonly string[];
}

interface Scan {
  readonly range: Listing;
  readonly pages: FetchedPage[];
  /** The name of the last key or folder that the scan has passed. */
  through: string | undefined;
  /** The function has seen that the range has no more items. */
  isComplete: boolean;
}

export class TransactionScans {
  readonly #source: RangeSource;
  readonly #scans: Scan[] = [];
  readonly #requests: Promise<unknown>[] = [];

  constructor(source: RangeSource) {
    this.#source = source;
  }

  /**
   * Lists the stored keys and those that the function has written before the first iteration, each as it is when its
   * turn comes. Keys that the loop itself creates are left out, or a loop that copies keys might never end.
   */
  async *scan(range: Listing): AsyncGenerator<ScanItem, void, undefined> {
    this.#source.checkOpen();
    let left = range.limit ?? Infinity;
    const order = orderOf(range);
    const own = this.#writesIn(range).map(({ key }) => nameOf(folderOf(range, Buffer.from(key)) ?? key));
    own.sort(order);
    const scan: Scan = { range, pages: [], through: undefined, isComplete: false };
    while (left > 0 && !scan.isComplete) {
      const { items, cursor } = await this.#nextPage(scan, left);
      const stored = new Map(items.map((item) => [nameOf(item.key), item]));
      const last = [...stored.keys()].at(-1);
      const covered = cursor === undefined ? own : own.filter((name) => last !== undefined && order(name, last) <= 0);
      for (const name of [...new Set([...stored.keys(), ...own.splice(0, covered.length)])].sort(order)) {
        if (isEventLoopTurnOver()) await this.#source.waitForEventLoopTurn();
        this.#source.checkOpen();
        scan.through = name;
        const isFolder = folderOf(range, bytesNamed(name)) !== undefined;
        const item = isFolder
          ? await this.#folder(range, name, stored.get(name))
          : this.#entry(range, name, stored.get(name) as ScanKey | undefined);
        if (item === undefined) continue;
        yield item;
        left -= 1;
        if (left === 0) return;
      }
      this.#source.checkOpen();
      scan.isComplete = cursor === undefined;
    }
  }

  /** Rejects if a page failed, even if the function caught the error. */
  async end(): Promise<ScannedRange[]> {
    await Promise.all(this.#requests);
    return Promise.all(this.#scans.map((scan) => this.#finish(scan)));
  }

  #nextPage(scan: Scan, left: number): Promise<FetchedPage> {
    const { range, pages } = scan;
    // The first page is small, because the function may stop early. Later ones are large, because marks are limited.
    const pageSize = pages.length === 0 ? checkedPageSize(range) : (range.pageSize ?? clientLimits.txPageSizeDefault);
    if (this.#source.pages.count >= rangesMax) {
      throw invalidArgument(
        `A transaction may scan ${rangesMax} pages, and each scan takes at least one. Split the work, or raise pageSize.`,
      );
    }
    if (pages.length === 0) this.#scans.push(scan);
    const deletes = this.#writesIn(range).filter(({ op }) => op === 'delete').length;
    const isSizeFixed = isSetByApplication(range, 'pageSize');
    const request = {
      limit: Math.min(left + deletes, pageSize),
      isSizeFixed,
      cursor: pages.at(-1)?.cursor,
      mark: true,
    };
    const fetched = this.#source.fetch(range, range, request).then((page) => {
      // Only the versions are kept, so a long scan holds the values of one page at a time.
      pages.push({ ...page, items: page.items.map(withoutValue) });
      return page;
    });
    this.#source.pages.count += 1;
    this.#requests.push(fetched);
    return fetched;
  }

  #entry(range: Listing, name: string, stored: ScanKey | undefined): ScanKey | ScanEntry | undefined {
    const { buffer } = this.#source;
    const write = buffer.writes.get(name);
    if (write === undefined) return stored;
    const state = buffer.effectOn(name)(stored && { ...stored.metadata, ...stored });
    if (state === undefined) return undefined;
    const { value, expiresAt, contentType, ttlMs, leased } = state;
    const entry = withJson({
      ...keyNamed(name),
      ...{ revision: 0, etag: '', expiresAt },
      ...(range.metadata === true ? { metadata: { contentType, ttlMs, leased } } : {}),
      ...(range.keysOnly === true ? {} : contentOf(Buffer.from(value))),
    });
    this.#source.onOwnEntry(entry, write);
    return entry;
  }

  /** A folder exists while it has a key. If the function has only deleted keys in it, that takes another scan. */
  async #folder(range: Listing, name: string, stored: ScanItem | undefined): Promise<ScanItem | undefined> {
    const { delimiter: _, ...unfolded } = range;
    const inside = { ...unfolded, prefix: bytesNamed(name), limit: 1, keysOnly: true, metadata: false };
    const writes = this.#writesIn(inside);
    if (writes.some(({ op }) => op !== 'delete')) return withJson({ ...keyNamed(name), folder: true });
    if (stored === undefined || writes.length === 0) return stored;
    return (await this.scan(inside).next()).done === true ? undefined : stored;
  }

  #writesIn(range: Listing): BufferedTxWrite[] {
    return [...this.#source.buffer.writes.values()].filter(({ key }) => contains(range, key as Buffer));
  }

  async #finish({ range, pages, through, isComplete }: Scan): Promise<ScannedRange> {
    const marks = pages.map(({ mark }) => mark as string);
    if (isComplete || through === undefined) return { whole: range, read: range, marks };
    const read = partThrough(range, bytesNamed(through));
    const { items, cursor } = pages.at(-1) as FetchedPage;
    const last = items.at(-1);
    if (cursor !== undefined && last !== undefined && nameOf(last.key) === through)
      return { whole: range, read, marks };

    const seen = items.filter(({ key }) => orderOf(range)(nameOf(key), through) <= 0);
    // A mark also has its page's earliest expiry time, which must not be that of an unread key.
    const mayExpire = items.slice(seen.length).some((item) => 'folder' in item || item.expiresAt !== undefined);
    const narrowed = mayExpire ? undefined : narrowMark(marks.at(-1) as string, this.#source.keys.range(read));
    if (narrowed !== undefined) return { whole: range, read, marks: marks.with(-1, narrowed) };

    const before = pages.findLast((page, at) => at < pages.length - 1 && page.items.length > 0)?.items.at(-1);
    const part = before === undefined ? read : partAfter(read, Buffer.from(before.key));
    const request = { limit: Math.max(1, seen.length), mark: true };
    const again = await this.#source.fetch(range, { ...part, keysOnly: true, metadata: false }, request);
    if (again.cursor === undefined && areSame(again.items, seen)) {
      marks[marks.length - 1] = again.mark as string;
    }
    return { whole: range, read, marks };
  }
}

function orderOf({ reverse = false }: Listing): (one: string, other: string) => number {
  return (one, other) => (one === other ? 0 : one < other === reverse ? 1 : -1);
}

function keyNamed(name: string): Pick<ScanKey, 'key' | 'keyText'> {
  const bytes = bytesNamed(name);
  return keyOf(isUtf8(bytes) ? { key: bytes.toString() } : { keyBase64: bytes.toString('base64') });
}

function withoutValue(item: ScanItem): ScanItem {
  if ('folder' in item) return item;
  const { key, keyText, revision, etag, expiresAt } = item;
  return withJson({ key, keyText, revision, etag, expiresAt });
}

/** Two reads report one expiry time differently, because each converts it to wall time. */
const expiryJitterMs = 50;

/** A touch changes only the expiry time. */
function areSame(items: readonly ScanItem[], others: readonly ScanItem[]): boolean {
  const isSame = (item: ScanItem, other: ScanItem): boolean => {
    if (nameOf(item.key) !== nameOf(other.key)) return false;
    if ('folder' in item || 'folder' in other) return 'folder' in item && 'folder' in other;
    const shiftMs = (item.expiresAt?.getTime() ?? 0) - (other.expiresAt?.getTime() ?? 0);
    return item.etag === other.etag && Math.abs(shiftMs) <= expiryJitterMs;
  };
  return items.length === others.length && items.every((item, at) => isSame(item, others[at] as ScanItem));
}
