/** One table of an open database, readable through a descriptor or a hard link even after LevelDB has deleted it. */
import fs from 'node:fs';
import { readFailure, StorageCorruption } from '../corruption.ts';
import { tableName, type LiveTable } from './manifest.ts';
import { checkTable, ReadBuffer } from './table-check.ts';
import type { Extent } from './table-format.ts';
import { TableIndex, type ScannedRange, type TableIndexCache, type Verification } from './table-index.ts';

/** Shared by all tables: reads are synchronous, and no result is kept across a step. */
const buffer = new ReadBuffer();

export interface TableFileOptions {
  readonly link: string | undefined;
  /** Whether to hold a descriptor, rather than open the file for each read. */
  readonly mayHold: boolean;
  readonly indexes: TableIndexCache;
  /** Whether the manifest on disk still lists the table. */
  readonly isLive: (number: number) => boolean;
}

/** Every check throws a StorageCorruption for corruption. */
export class TableFile {
  /** Replaced when LevelDB moves the table to another level. */
  table: LiveTable;
  readonly #options: TableFileOptions;
  readonly #handle: number | undefined;
  #known: Pick<fs.Stats, 'ino' | 'mtimeMs'> | undefined;
  #closed = false;

  constructor(table: LiveTable, options: TableFileOptions) {
    this.table = table;
    this.#options = options;
    this.#handle = options.mayHold ? maybeOpen(table.file) : undefined;
    const stats = fs.statSync(table.file, { throwIfNoEntry: false });
    this.#known = stats && { ino: stats.ino, mtimeMs: stats.mtimeMs };
  }

  get isHeld(): boolean {
    return this.#handle !== undefined;
  }

  /** A table is written once, so any change that the file system shows is suspect. */
  checkAttributes(): void {
    const stats = fs.statSync(this.table.file, { throwIfNoEntry: false });
    if (stats === undefined) {
      // LevelDB updates the manifest before it deletes a table.
      if (this.#options.isLive(this.table.number)) throw this.#corruption('is missing');
      if (this.#handle !== undefined) this.#checkSize(fs.fstatSync(this.#handle));
      return;
    }
    this.#checkSize(stats);
    // Some file systems keep an inode number stable only while the file is open.
    if (this.isHeld && stats.ino !== this.#known?.ino) throw this.#corruption('was replaced');
    if (stats.mtimeMs === this.#known?.mtimeMs) return;
    finish(this.verifyAll());
    this.#known = { ino: stats.ino, mtimeMs: stats.mtimeMs };
  }

  /** Returns whether the table may contain the key. */
  verifyLookup(key: Buffer, version: 'newest' | 'any'): boolean {
    try {
      if (!this.#index().verifyLookup(key, version)) return false;
      this.checkAttributes();
    } catch (error) {
      this.#failed(error);
    }
    return true;
  }

  *verifyScan(range: ScannedRange): Verification {
    try {
      yield* this.#index().verifyScan(range);
    } catch (error) {
      this.#failed(error);
    }
  }

  *verifyAll(): Verification {
    try {
      const check = checkTable(this.table.bytes);
      let step = check.next();
      while (step.done !== true) {
        const bytes = this.#read(step.value);
        step = check.next(bytes);
        yield bytes.length;
      }
      if (step.value !== undefined) throw new RangeError(step.value);
    } catch (error) {
      this.#failed(error);
    }
  }

  close(): void {
    this.#closed = true;
    this.#options.indexes.delete(this.table.number);
    if (this.#handle === undefined) return;
    // Without a link this may be the last reference, and freeing the blocks is too slow for the event loop.
    if (this.#options.link === undefined) fs.close(this.#handle, () => undefined);
    else fs.closeSync(this.#handle);
  }

  #index(): TableIndex {
    const { indexes } = this.#options;
    const { number, bytes } = this.table;
    return indexes.get(number) ?? indexes.add(number, new TableIndex(bytes, (extent) => this.#read(extent)));
  }

  #read(extent: Extent): Buffer {
    if (this.#closed) throw new Error('the table is closed');
    const handle = this.#handle ?? this.#open();
    try {
      const bytes = buffer.of(extent);
      for (let filled = 0; filled < bytes.length;) {
        const bytesRead = fs.readSync(handle, bytes, filled, bytes.length - filled, extent.from + filled);
        if (bytesRead === 0) {
          this.#checkSize(fs.fstatSync(handle));
          throw new RangeError('it was truncated during a read');
        }
        filled += bytesRead;
      }
      return bytes;
    } finally {
      if (this.#handle === undefined) fs.closeSync(handle);
    }
  }

  #open(): number {
    return maybeOpen(this.table.file) ?? fs.openSync(this.#options.link ?? this.table.file, 'r');
  }

  /** Throws, unless the table is gone and there is nothing left to verify. */
  #failed(error: unknown): void {
    // A scan's verification pauses between steps. The table has since been deleted and verified in full.
    if (this.#closed) return;
    if (error instanceof RangeError) throw this.#corruption(`is corrupt: ${error.message}`);
    // Compacted away before it could be linked or held.
    if ((error as NodeJS.ErrnoException).code === 'ENOENT' && !this.#options.isLive(this.table.number)) return;
    throw readFailure(`table file ${tableName(this.table.number)}`, error);
  }

  #checkSize({ size }: fs.Stats): void {
    if (size !== this.table.bytes) throw this.#corruption(`has ${size} of ${this.table.bytes} bytes`);
  }

  #corruption(problem: string): StorageCorruption {
    return new StorageCorruption(
      `table file ${tableName(this.table.number)} ${problem}; it was changed while it was in use`,
    );
  }
}

/** Runs a verification to its end without pausing. */
export function finish(verification: Verification): void {
  while (verification.next().done !== true);
}

function maybeOpen(file: string): number | undefined {
  try {
    return fs.openSync(file, 'r');
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT' || code === 'EMFILE' || code === 'ENFILE') return undefined;
    throw error;
  }
}
