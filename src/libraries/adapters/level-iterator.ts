/**
 * The iterator of `FlotillaLevel`. `abstract-level` derives `keys()` and `values()` from it.
 *
 * An iterator shows one instant, which it finds by reading its first page as soon as it is created. The database's writes
 * wait for that read, so none that is made later is visible. If the page holds the whole range, it serves every read and
 * seek. Otherwise the node keeps the page's instant as a snapshot, which serves the rest until the iterator closes.
 */
import { AbstractIterator } from 'abstract-level';
import { isEventLoopTurnOver, waitForEventLoopTurn } from '../../base/event-loop-turns.ts';
import type { ScanKey, Snapshot, Store } from '../../client/connect.ts';
import { flexibleSize, snapshotListener } from '../../client/library-hooks.ts';
import { latest } from '../common/latest.ts';
import type { AdapterConnection } from './connection.ts';
import { toLevelError } from './level-errors.ts';
import {
  contains,
  isEmpty,
  rangeOf,
  startingAfter,
  startingAt,
  type LevelRange,
  type RangeOptions,
} from './level-range.ts';

export interface IteratorOptions extends RangeOptions {
  readonly values: boolean;
  readonly signal?: AbortSignal | undefined;
}

/** Shared by the iterators and the writes of one database. */
export interface WriteOrder {
  /** The first pages in flight, for which a write must wait. */
  readonly firstReads: Set<Promise<unknown>>;
  /** The number of writes that have been called. */
  writes: number;
}

interface IteratorSource {
  readonly connection: AdapterConnection;
  readonly prefix: Buffer;
  readonly order: WriteOrder;
}

type ListedItem = ScanKey & { readonly value?: Uint8Array };
type LevelEntry = [key: Buffer, value: Buffer | undefined];

interface FirstPage {
  readonly items: readonly ListedItem[];
  /** No read can need an item that the page lacks. */
  readonly isComplete: boolean;
  /** Undefined for a complete page, and while a member runs 0.9. */
  readonly snapshot?: Snapshot | undefined;
}

/** Entries per request: as many as the first read after a seek asks for. Up to the minimum, the scan chooses. */
const pageSizeMin = 100;
const pageSizeMax = 1000;

/** `abstract-level` runs one read at a time, and never seeks during one. */
export class FlotillaIterator<Database> extends AbstractIterator<Database, Buffer, Buffer> {
  readonly #source: IteratorSource;
  readonly #options: IteratorOptions;
  readonly #range: LevelRange;
  readonly #writesAtCreation: number;
  #firstPage: Promise<FirstPage>;
  /** A read has reported that the first page failed. */
  #hasFailed = false;
  /** The number of entries that the latest read has asked for. */
  #wanted = 0;
  /** The part of the range that has not been returned yet. Undefined after a seek out of the range. */
  #unread: LevelRange | undefined;
  /** The items of the first page within `#unread`. The next read finds them again after a seek. */
  #buffered: Iterator<ListedItem, undefined> | undefined;
  /** Reads `#unread` beyond the first page. It is discarded after a seek or an error, and the next read starts it again. */
  #scan: AsyncIterator<ListedItem, undefined> | undefined;
  /** What remains of the limit. `count` cannot serve, because it is not updated during `all()`. */
  #left: number;
  /** The entries that were returned since the last seek. */
  #sinceSeek = 0;

  constructor(db: Database, source: IteratorSource, options: IteratorOptions) {
    super(db, options);
    this.#source = source;
    this.#options = options;
    this.#range = this.#unread = rangeOf(source.prefix, options);
    this.#left = this.limit;
    this.#writesAtCreation = source.order.writes;
    this.#firstPage = this.#begin();
  }

  protected async _next(): Promise<LevelEntry | undefined> {
    return (await this._nextv(1))[0];
  }

  protected async _nextv(size: number): Promise<LevelEntry[]> {
    const { connection, prefix } = this.#source;
    const entries: LevelEntry[] = [];
    this.#wanted = size;
    try {
      await connection.read(async (store) => {
        const page = await this.#awaitFirstPage();
        // The first page is in memory, so a consumer that computes would otherwise never let a timer run.
        if (isEventLoopTurnOver()) await waitForEventLoopTurn();
        while (entries.length < size && this.#unread !== undefined) {
          const unread = this.#unread;
          this.#buffered ??= page.items.values().filter(({ key }) => contains(unread, Buffer.from(key)));
          const item = this.#buffered.next().value ?? (await this.#scanNext(store, page, unread));
          if (item === undefined) return;
          const key = Buffer.from(item.key);
          // The caller may modify what it receives, and a seek may return to an item, so it gets copies.
          entries.push([Buffer.from(key.subarray(prefix.length)), item.value && Buffer.from(item.value)]);
          this.#unread = startingAfter(unread, key);
          this.#left -= 1;
          this.#sinceSeek += 1;
        }
      });
    } catch (error) {
      // Safety: a generator that has thrown reports its end, which would silently truncate the range. Entries read
      // before the error are returned, so that the next read resumes after them and skips nothing.
      this.#scan = undefined;
      if (entries.length === 0) throw toLevelError(error);
    }
    return entries;
  }

  /** As in `classic-level`, a target outside the range ends the iteration until the next seek. */
  protected _seek(target: Buffer): void {
    const key = Buffer.concat([this.#source.prefix, target]);
    this.#unread = contains(this.#range, key) ? startingAt(this.#range, key) : undefined;
    this.#buffered = undefined;
    this.#sinceSeek = 0;
    this.#endScan();
  }

  /** Only the database's `close` waits for the release. If the store is closed already, the snapshot expires. */
  protected _close(): Promise<void> {
    this.#endScan();
    const release = async (): Promise<void> => (await this.#firstPage).snapshot?.release();
    this.#source.connection.read(release).catch(() => undefined);
    return Promise.resolve();
  }

  #begin(): Promise<FirstPage> {
    const { connection, order } = this.#source;
    const page = connection.read((store) => this.#readFirstPage(store));
    const end = (): boolean => order.firstReads.delete(ended);
    const ended: Promise<unknown> = page.then(end, end);
    order.firstReads.add(ended);
    return page;
  }

  /** Safety: a first page that has failed is read again only if the database has had no write since the creation. */
  async #awaitFirstPage(): Promise<FirstPage> {
    if (this.#hasFailed && this.#source.order.writes === this.#writesAtCreation) this.#firstPage = this.#begin();
    this.#hasFailed = true;
    const page = await this.#firstPage;
    this.#hasFailed = false;
    return page;
  }

  async #readFirstPage(store: Store): Promise<FirstPage> {
    // A read that directly follows the creation, as in `db.keys().all()`, thus sets the size of the page.
    await Promise.resolve();
    if (this.limit === 0 || isEmpty(this.#range)) return { items: [], isComplete: true };
    const limit = Math.min(this.limit, fittedPageSize(this.#wanted));
    // After a read that uses up the limit, a seek returns nothing, so no snapshot is needed.
    const isOnlyRead = this.#unread === this.#range && limit === this.limit && this.#wanted >= limit;
    let id: string | undefined;
    const hold = !isOnlyRead && { [snapshotListener]: (held: string) => (id = held) };
    const request = { ...this.#range, ...this.#readOptions(), limit, ...flexibleSize, ...hold };
    const { entries: items, cursor } = await store.page(request);
    const snapshot = id === undefined ? undefined : await store.snapshot(this.#source.prefix, { id });
    return { items, isComplete: cursor === undefined || (isOnlyRead && items.length === limit), snapshot };
  }

  async #scanNext(store: Store, page: FirstPage, unread: LevelRange): Promise<ListedItem | undefined> {
    if (page.isComplete || isEmpty(unread)) return undefined;
    const { values } = this.#options;
    const isSmallRead = this.#wanted <= pageSizeMin;
    // A scan of keys would begin with a large page, so it chooses its sizes only after a small one was read.
    if (isSmallRead && !values && this.#sinceSeek === pageSizeMin) this.#endScan();
    if (this.#scan === undefined) {
      const mayGrow = isSmallRead && (values || this.#sinceSeek >= pageSizeMin);
      const size = !mayGrow && { pageSize: fittedPageSize(this.#wanted), ...flexibleSize };
      const scan = { ...unread, ...this.#readOptions(), ...size, limit: this.#left };
      this.#scan = (page.snapshot?.scan(scan) ?? store.scan({ ...scan, ...latest }))[Symbol.asyncIterator]();
    }
    return (await this.#scan.next()).value;
  }

  #readOptions(): { readonly keysOnly: boolean; readonly signal?: AbortSignal } {
    const { values, signal } = this.#options;
    return { keysOnly: !values, ...(signal !== undefined && { signal }) };
  }

  /** Ends the retries of a page that the scan has requested ahead. */
  #endScan(): void {
    void this.#scan?.return?.();
    this.#scan = undefined;
  }
}

function fittedPageSize(wanted: number): number {
  return Math.min(Math.max(wanted, pageSizeMin), pageSizeMax);
}
