import { crc32 } from 'node:zlib';
import { assert } from '../../../../src/base/assert.ts';
import type { Clock } from '../../../../src/base/clock.ts';
import {
  inChunks,
  type DatabaseBatch,
  type DatabaseRecord,
  type DatabaseSnapshot,
  type ScanRange,
  type StateDatabase,
} from '../../../../src/storage/database.ts';
import { bytesOf, type Changes, type DiskRecords } from './disk-records.ts';

/** Has the shape of Node's file system errors. */
export interface DiskError extends Error {
  readonly code: 'EIO' | 'ENOSPC';
}

export function diskError(code: DiskError['code'], message: string): DiskError {
  return Object.assign(new Error(`${code}: ${message}`), { code });
}

/** The outcome of a batch, which is drawn when it is written. */
export interface BatchOutcome {
  readonly delayMs: number;
  /** Undefined if the batch is fsynced after `delayMs`. */
  readonly error: DiskError | undefined;
  /** Whether a failed batch is nevertheless present after reopening. */
  readonly left: boolean;
}

export interface DiskDatabaseOptions {
  readonly records: DiskRecords;
  readonly after: Clock['after'];
  /** Runs a completion callback in the node's process, later if that is paused. */
  readonly deliver: (event: () => void) => void;
  readonly outcomeOf: (changes: Changes) => BatchOutcome;
  readonly onFailed: (error: DiskError, left: boolean) => void;
  /** Called when a batch has reached the disk. */
  readonly onStored: (changes: Changes) => void;
  /** The space that records of this size take on the disk. */
  readonly spaceFor: (bytes: number) => number;
  /** Draws the number of batches that the next memtable takes before it is flushed. */
  readonly drawBatchesUntilFlush: () => number;
  readonly checksums: boolean;
  /** How long a scan that starts now takes. A real one runs on another thread, while the node continues. */
  readonly scanDelayMs: () => number;
}

/**
 * A handle on a database for one start of a node. It models LevelDB's measured behavior: after a failed write, it keeps
 * acknowledging and returning writes that are missing after a reopen.
 */
export class DiskDatabase implements StateDatabase {
  readonly #options: DiskDatabaseOptions;
  readonly #records: DiskRecords;
  #inFlight: Changes | undefined;
  #cancel: (() => void) | undefined;
  /** The number of batches logged before the first failure. Later ones are lost on reopening. */
  #goodBatches: number | undefined;
  #left: Changes | undefined;
  #flushAt: number;
  #dead = false;

  constructor(options: DiskDatabaseOptions) {
    this.#options = options;
    this.#records = options.records;
    this.#flushAt = options.drawBatchesUntilFlush();
  }

  /** Returns the stored Buffer without copying, so a caller that modifies it causes corruption on the next read. */
  get(key: Buffer): Buffer | undefined {
    return this.#records.get(key.toString('latin1'));
  }

  batch(): DatabaseBatch {
    return new DiskBatch(this.#options.checksums, (changes) => this.#write(changes));
  }

  scan(range: ScanRange): AsyncIterable<readonly [Buffer, Buffer]> {
    const records = this.#records;
    return {
      [Symbol.asyncIterator]: () => this.#iterate(records.sortedKeys(), (key) => records.get(key) as Buffer, range),
    };
  }

  scanChunks(range: ScanRange): AsyncIterable<readonly DatabaseRecord[]> {
    return inChunks(this.scan(range));
  }

  /** Its scans stall once the handle is killed. */
  snapshot(): DatabaseSnapshot {
    const records = this.#records.view();
    const keys = this.#records.sortedKeys();
    const scan = (range: ScanRange): AsyncIterable<DatabaseRecord> => ({
      [Symbol.asyncIterator]: () => this.#iterate(keys, (key) => records.get(key) as Buffer, range),
    });
    return {
      get: (key) => records.get(key.toString('latin1')),
      scan,
      scanChunks: (range) => inChunks(scan(range)),
      close: async () => undefined,
    };
  }

  async approximateBytes(from: Buffer, to: Buffer): Promise<number> {
    const keys = this.#records.sortedKeys();
    const { first, end } = rangeOf(keys, { from, to });
    const bytes = keys.slice(first, end).reduce((sum, key) => sum + bytesOf(key, this.#records.get(key)), 0);
    return this.#options.spaceFor(bytes);
  }

  async close(): Promise<void> {
    if (this.#dead) return;
    assert(this.#inFlight === undefined, 'no batch is in flight when a database is closed');
    this.end((written) => written);
  }

  isOpen(): boolean {
    return !this.#dead;
  }

  /**
   * Kills the handle, so its batch in flight never settles. `survives` decides whether the operating system keeps that
   * batch. Its argument is true if the write succeeded and only the fsync failed.
   */
  end(survives: (written: boolean) => boolean): void {
    this.#dead = true;
    this.#cancel?.();
    const broken = this.#goodBatches !== undefined;
    const unfinished = broken ? this.#left : this.#inFlight;
    this.#inFlight = undefined;
    if (this.#goodBatches !== undefined) this.#records.lose(this.#goodBatches, this.#records.batchesLogged());
    if (unfinished !== undefined && survives(broken)) this.#records.cached = unfinished;
  }

  #write(changes: Changes): Promise<void> {
    assert(this.#inFlight === undefined, 'one batch is in flight at a time');
    return new Promise((resolve, reject) => {
      if (this.#dead) return;
      this.#inFlight = changes;
      const broken = this.#goodBatches !== undefined;
      const { delayMs, error, left } = this.#options.outcomeOf(changes);
      this.#cancel = this.#options.after(delayMs, () => {
        if (this.#dead) return;
        this.#inFlight = undefined;
        if (error === undefined || broken) {
          this.#completed(changes);
          this.#options.deliver(resolve);
        } else {
          this.#goodBatches = this.#records.batchesLogged();
          if (left) this.#left = changes;
          this.#options.onFailed(error, left);
          this.#options.deliver(() => reject(error));
        }
      });
    });
  }

  #completed(changes: Changes): void {
    this.#records.append(changes);
    this.#options.onStored(changes);
    if (this.#goodBatches !== undefined || this.#records.batchesLogged() < this.#flushAt) return;
    this.#records.flushMemtable();
    this.#flushAt = this.#options.drawBatchesUntilFlush();
  }

  /**
   * Collects all records up front, so that concurrent writes do not affect the scan. It is not a generator, which would
   * take three times as many promise steps.
   */
  #iterate(
    sortedKeys: readonly string[],
    get: (key: string) => Buffer,
    range: ScanRange,
  ): AsyncIterator<readonly [Buffer, Buffer]> {
    const { first, end } = rangeOf(sortedKeys, range);
    const count = Math.min(end - first, range.limit ?? Infinity);
    const keys =
      range.reverse === true ? sortedKeys.slice(end - count, end).reverse() : sortedKeys.slice(first, first + count);
    const values = keys.map(get);
    const { after, deliver, scanDelayMs } = this.#options;
    let [at, delayMs] = [0, scanDelayMs()];
    const next = (): Promise<IteratorResult<readonly [Buffer, Buffer]>> => {
      if (this.#dead) return new Promise(() => undefined);
      if (delayMs > 0) {
        const delayed = new Promise<void>((resolve) => void after(delayMs, () => deliver(resolve)));
        delayMs = 0;
        return delayed.then(next);
      }
      if (at === keys.length) return Promise.resolve({ done: true, value: undefined });
      const key = Buffer.from(keys[at] as string, 'latin1');
      const value = values[at] as Buffer;
      at += 1;
      return Promise.resolve({ done: false, value: [key, value] });
    };
    return { next };
  }
}

/** The start and the exclusive end of a range in `keys`. */
function rangeOf(keys: readonly string[], range: ScanRange): { readonly first: number; readonly end: number } {
  const to = range.to.toString('latin1');
  const end = lowerBound(keys, to);
  return { first: lowerBound(keys, range.from.toString('latin1')), end: keys[end] === to ? end + 1 : end };
}

/** Copies keys and values, because storage encodes all records in the same buffer. */
class DiskBatch implements DatabaseBatch {
  readonly #write: (changes: Changes) => Promise<void>;
  readonly #checksums: boolean;
  readonly #keys: string[] = [];
  readonly #values: (Buffer | undefined)[] = [];
  #bytes = 0;
  #checksum = 0;

  constructor(checksums: boolean, write: (changes: Changes) => Promise<void>) {
    this.#checksums = checksums;
    this.#write = write;
  }

  put(key: Buffer, value: Buffer): void {
    this.#add(key, Buffer.from(value));
  }

  delete(key: Buffer): void {
    this.#add(key, undefined);
  }

  write(): Promise<void> {
    return this.#write({
      keys: this.#keys,
      values: this.#values,
      bytes: this.#bytes,
      checksum: this.#checksum,
    });
  }

  #add(key: Buffer, value: Buffer | undefined): void {
    this.#keys.push(key.toString('latin1'));
    this.#values.push(value);
    this.#bytes += key.length + (value?.length ?? 0);
    if (!this.#checksums) return;
    this.#checksum = crc32(key, this.#checksum);
    if (value !== undefined) this.#checksum = crc32(value, this.#checksum);
  }
}

/** The position of `bound` in `keys`, or its insertion point. */
function lowerBound(keys: readonly string[], bound: string): number {
  let low = 0;
  let high = keys.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((keys[middle] as string) < bound) low = middle + 1;
    else high = middle;
  }
  return low;
}
