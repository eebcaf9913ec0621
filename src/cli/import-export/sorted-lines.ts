/**
 * Holds the lines of an export until it is known to be whole, and returns them in key order.
 *
 * This is an external merge sort. Whenever the lines in memory reach their limit, they are sorted and appended to a
 * temporary file as a run. The runs are merged at the end, with one block of each in memory.
 */
import { mkdir, open, rm, type FileHandle } from 'node:fs/promises';
import { join } from 'node:path';
import { assert } from '../../base/assert.ts';
import { errorMessage } from '../../base/errors.ts';
import { recordLine, type ExportRecord } from '../../libraries/import-export/export-format.ts';
import type { RecordBuffer } from '../../libraries/import-export/one-moment.ts';
import { WriteFailure } from '../terminal/write-failure.ts';

/** A key in hex, a tab and its line. A tab precedes every digit, so rows sort as the bytes of their keys do. */
type Row = string;

/** The place of some consecutive rows in the file. */
interface RowBlock {
  readonly position: number;
  readonly length: number;
}

interface SortedRun {
  /** The rows that have been read and not yet returned. They precede those of `blocks`. */
  rows: Row[];
  readonly blocks: RowBlock[];
}

/** A smaller export needs no temporary file. */
const memoryBytesMaxDefault = 32 * 1024 * 1024;
const rowOverheadBytes = 64;
const blocksPerRun = 512;

export class SortedLines implements RecordBuffer {
  readonly #directory: string;
  readonly #memoryBytesMax: number;
  #rows: Row[] = [];
  #memoryBytes = 0;
  #runs: SortedRun[] = [];
  #file: FileHandle | undefined;
  #fileBytes = 0;

  /** The directory is created when it is needed, and `clear` deletes it. */
  constructor(directory: string, memoryBytesMax: number = memoryBytesMaxDefault) {
    this.#directory = directory;
    this.#memoryBytesMax = memoryBytesMax;
  }

  async add(record: ExportRecord): Promise<void> {
    const row = `${Buffer.from(record.key).toString('hex')}\t${recordLine(record)}`;
    this.#rows.push(row);
    this.#memoryBytes += row.length + rowOverheadBytes;
    if (this.#memoryBytes > this.#memoryBytesMax) await this.#writeRun().catch((error: unknown) => this.#fail(error));
  }

  /** Can be read once. */
  async *sorted(): AsyncGenerator<string> {
    let runs = [...this.#runs, { rows: this.#takeSorted(), blocks: [] }];
    for (;;) {
      for (const run of runs) if (run.rows.length === 0) run.rows = await this.#read(run.blocks.shift());
      runs = runs.filter(({ rows }) => rows.length > 0);
      if (runs.length === 0) return;
      // Safety: an unread row follows the last row in memory of its run, and so follows the lowest of those.
      const bound = runs.map(({ rows }) => rows.at(-1) as Row).reduce((one, other) => (one < other ? one : other));
      const merged = runs.flatMap(({ rows }) => rows.splice(0, countUpTo(rows, bound))).sort();
      for (const row of merged) yield row.slice(row.indexOf('\t') + 1);
    }
  }

  async clear(): Promise<void> {
    this.#rows = [];
    this.#memoryBytes = 0;
    this.#runs = [];
    this.#fileBytes = 0;
    if (this.#file === undefined) return;
    await this.#file.close();
    this.#file = undefined;
    await rm(this.#directory, { recursive: true, force: true });
  }

  #takeSorted(): Row[] {
    this.#memoryBytes = 0;
    return this.#rows.splice(0).sort();
  }

  async #writeRun(): Promise<void> {
    const file = (this.#file ??= await this.#open());
    const rows = this.#takeSorted();
    const rowsPerBlock = Math.ceil(rows.length / blocksPerRun);
    const blocks: RowBlock[] = [];
    for (let at = 0; at < rows.length; at += rowsPerBlock) {
      const bytes = Buffer.from(rows.slice(at, at + rowsPerBlock).join('\n'));
      await file.appendFile(bytes);
      blocks.push({ position: this.#fileBytes, length: bytes.length });
      this.#fileBytes += bytes.length;
    }
    this.#runs.push({ rows: [], blocks });
  }

  async #read(block: RowBlock | undefined): Promise<Row[]> {
    if (block === undefined) return [];
    const { buffer, bytesRead } = await (this.#file as FileHandle).read(Buffer.allocUnsafe(block.length), block);
    assert(bytesRead === block.length, 'the temporary file has every block');
    return buffer.toString().split('\n');
  }

  async #open(): Promise<FileHandle> {
    await mkdir(this.#directory, { mode: 0o700 });
    return open(join(this.#directory, 'runs'), 'ax+');
  }

  #fail(error: unknown): never {
    const advice = 'Set TMPDIR to a directory with space for the export, or pass --no-atomic';
    throw new WriteFailure(this.#directory, new Error(`${errorMessage(error)}. ${advice}`));
  }
}

function countUpTo(rows: readonly Row[], bound: Row): number {
  const count = rows.findIndex((row) => row > bound);
  return count === -1 ? rows.length : count;
}
