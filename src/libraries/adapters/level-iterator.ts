/** The iterator of `FlotillaLevel`. `abstract-level` derives `keys()` and `values()` from it. */
import { AbstractIterator } from 'abstract-level';
import type { AdapterConnection } from './connection.ts';
import { toLevelError } from './level-errors.ts';
import {
  contains,
  rangeOf,
  readRange,
  startingAt,
  type LevelRange,
  type RangeEntry,
  type RangeOptions,
  type ReadOptions,
} from './level-range.ts';

export interface IteratorOptions extends RangeOptions {
  readonly values: boolean;
  readonly signal?: AbortSignal | undefined;
}

type LevelEntry = [key: Buffer, value: Buffer | undefined];

/** Entries per request: as many as the first read after a seek asks for. Up to the minimum, the scan chooses. */
const pageSizeMin = 100;
const pageSizeMax = 1000;

/** `abstract-level` runs one read at a time, and never seeks during one. */
export class FlotillaIterator<Database> extends AbstractIterator<Database, Buffer, Buffer> {
  readonly #connection: AdapterConnection;
  readonly #prefix: Buffer;
  readonly #options: IteratorOptions;
  readonly #range: LevelRange;
  /** The part of the range that has not been returned yet. Undefined after a seek out of the range. */
  #unread: LevelRange | undefined;
  /** Reads `#unread`. It is discarded after a seek or an error, and started again by the next read. */
  #scan: AsyncGenerator<RangeEntry, void> | undefined;
  /** What remains of the limit. `count` cannot serve, because it is not updated during `all()`. */
  #left: number;
  /** The entries that were returned since the last seek. */
  #sinceSeek = 0;

  constructor(db: Database, connection: AdapterConnection, prefix: Buffer, options: IteratorOptions) {
    super(db, options);
    this.#connection = connection;
    this.#prefix = prefix;
    this.#options = options;
    this.#range = this.#unread = rangeOf(prefix, options);
    this.#left = this.limit;
  }

  protected async _next(): Promise<LevelEntry | undefined> {
    return (await this._nextv(1))[0];
  }

  protected async _nextv(size: number): Promise<LevelEntry[]> {
    const unread = this.#unread;
    if (unread === undefined) return [];
    const entries: LevelEntry[] = [];
    try {
      await this.#connection.read(async (store) => {
        while (entries.length < size) {
          if (!this.#options.values && size <= pageSizeMin && this.#sinceSeek === pageSizeMin) this.#endScan();
          this.#scan ??= readRange(store, this.#unread ?? unread, this.#readOptions(size));
          const { done, value: entry } = await this.#scan.next();
          if (done === true) return;
          // The caller may modify the key that it receives, so it gets a copy.
          entries.push([Buffer.from(entry.key.subarray(this.#prefix.length)), entry.value]);
          this.#unread = startingAt(unread, { key: entry.key, inclusive: false });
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
    const key = Buffer.concat([this.#prefix, target]);
    this.#unread = contains(this.#range, key) ? startingAt(this.#range, { key, inclusive: true }) : undefined;
    this.#sinceSeek = 0;
    this.#endScan();
  }

  protected _close(): Promise<void> {
    this.#endScan();
    return Promise.resolve();
  }

  /** A scan of keys would begin with a large page, so it chooses its sizes only after a small one was read. */
  #readOptions(size: number): ReadOptions {
    const { values, signal } = this.#options;
    const mayGrow = size <= pageSizeMin && (values || this.#sinceSeek >= pageSizeMin);
    const pageSize = mayGrow ? undefined : Math.min(Math.max(size, pageSizeMin), pageSizeMax);
    return { limit: this.#left, pageSize, keysOnly: !values, signal };
  }

  /** Ends the retries of a page that the scan has requested ahead. */
  #endScan(): void {
    void this.#scan?.return();
    this.#scan = undefined;
  }
}
