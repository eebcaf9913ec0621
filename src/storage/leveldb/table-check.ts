/**
 * Checks every block of LevelDB's table files before LevelDB opens them.
 *
 * LevelDB has a checksum on each block and, the way classic-level opens it, never looks at it: a flipped bit in a table
 * makes a key vanish or brings back the version below it, which carries a good checksum of ours. So what our own records
 * can't show is looked for here, once per start: the live tables are those that the manifest names (others are left-overs of a
 * crash, which LevelDB removes), and each of their blocks must match its checksum. What becomes of them while the node runs is
 * for `live-tables.ts`.
 *
 * Format: LevelDB's doc/table_format.md.
 */
import fs from 'node:fs';
import { allOrNone } from '../all-or-none.ts';
import { readFailure, StorageDamage } from '../damage.ts';
import { liveTables, tableName, type LiveTable } from './manifest.ts';
import {
  blockTrailerBytes,
  checkBlock,
  extentOf,
  footerBytes,
  parseFooter,
  parseIndex,
  type BlockHandle,
  type Extent,
} from './table-format.ts';

/** What to read next; goes on with it, and ends with what is wrong, or undefined. The bytes handed over are not looked at again later. */
type Check = Generator<Extent, string | undefined, Buffer>;

/**
 * So many tables are read side by side: while a piece is checked on this thread, others are on their way from the disk, and the rest of the
 * node is loaded. Node reads files on four threads: one is left to read modules, and none is taken for long at a time. Threads of JavaScript would
 * each take 100 ms of processor time before they check anything.
 */
const tablesAtOnce = 3;
/** Small enough to be near the processor still when it is checked, and to need little memory, which is dearer than the reading when it is new. */
const pieceBytes = 1024 * 1024;

export interface CheckedTables {
  /** Of those that were checked. */
  readonly bytes: number;
  /** Those that are there, are as long as they must be, and were trusted for the rest. */
  readonly trusted: readonly LiveTable[];
}

/**
 * Fails with a StorageDamage naming the file. A directory without a database passes. Tables whose files were changed before what `trustedBefore` says for so
 * many tables, in ms since 1970, are left for `checkLater`.
 */
export async function checkTables(
  databaseDirectory: string,
  trustedBefore: (tables: number) => number = () => -Infinity,
): Promise<CheckedTables> {
  const tables = liveTables(databaseDirectory);
  const trustedBeforeMs = trustedBefore(tables.length);
  const trusted: LiveTable[] = [];
  const waiting = tables.values();
  const checkEach = async (): Promise<void> => {
    const memory = new ReadBuffer();
    for (const table of waiting) {
      if (!fs.existsSync(table.file)) throw new StorageDamage(`table file ${tableName(table.number)} is missing`);
      const handle = await fs.promises.open(table.file);
      try {
        const { size, mtimeMs } = await handle.stat();
        if (size !== table.bytes) throw damaged(table, `has ${size} of ${table.bytes} bytes`);
        if (mtimeMs < trustedBeforeMs) trusted.push(table);
        else await expectSound(handle, table, memory);
      } finally {
        await handle.close();
      }
    }
  };
  await allOrNone(Array.from({ length: tablesAtOnce }, checkEach));
  const bytesOf = (some: readonly LiveTable[]): number => some.reduce((sum, { bytes }) => sum + bytes, 0);
  return { bytes: bytesOf(tables) - bytesOf(trusted), trusted };
}

/**
 * Verifies tables that are in use and awaits `mayGoOn` between reads. Rejects with a StorageDamage. Skips tables that
 * were compacted meanwhile, which `live-tables.ts` verifies. Resolves to whether it verified all others.
 */
export async function checkLater(tables: readonly LiveTable[], mayGoOn: () => Promise<boolean>): Promise<boolean> {
  const memory = new ReadBuffer();
  let all = true;
  for (const table of tables) {
    const handle = await openInUse(table.file);
    if (handle === 'removed') continue;
    if (handle === 'no more files') {
      all = false;
      continue;
    }
    try {
      if (!(await expectSound(handle, table, memory, mayGoOn))) return false;
    } finally {
      await handle.close();
    }
  }
  return all;
}

async function openInUse(file: string): Promise<fs.promises.FileHandle | 'removed' | 'no more files'> {
  try {
    return await fs.promises.open(file);
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT') return 'removed';
    if (code === 'EMFILE' || code === 'ENFILE') return 'no more files';
    throw error;
  }
}

/** False when it was to go on no more before it came to the table's end. */
async function expectSound(
  handle: fs.promises.FileHandle,
  table: Pick<LiveTable, 'number' | 'bytes'>,
  memory: ReadBuffer,
  mayGoOn?: () => Promise<boolean>,
): Promise<boolean> {
  const check = checkTable(table.bytes);
  let step = check.next();
  while (step.done !== true) {
    const piece = memory.of(step.value);
    for (let filled = 0; filled < piece.length;) {
      const { bytesRead } = await handle
        .read(piece, filled, piece.length - filled, step.value.from + filled)
        .catch((error: unknown) => {
          throw readFailure(`table file ${tableName(table.number)}`, error);
        });
      if (bytesRead === 0) throw damaged(table, 'was truncated during a read');
      filled += bytesRead;
    }
    step = check.next(piece);
    if (mayGoOn !== undefined && !(await mayGoOn())) return false;
  }
  if (step.value !== undefined) throw damaged(table, `is corrupt: ${step.value}`);
  return true;
}

function damaged({ number }: Pick<LiveTable, 'number'>, problem: string): StorageDamage {
  return new StorageDamage(`table file ${tableName(number)} ${problem}`);
}

/** Verifies a table that the manifest no longer lists. Rejects with a StorageDamage. */
export async function checkTableFile({ number, file }: Pick<LiveTable, 'number' | 'file'>): Promise<void> {
  const handle = await fs.promises.open(file);
  try {
    await expectSound(handle, { number, bytes: (await handle.stat()).size }, new ReadBuffer());
  } finally {
    await handle.close();
  }
}

/** A buffer that is reused for every read. */
export class ReadBuffer {
  #bytes = Buffer.alloc(0);

  of({ from, to }: Extent): Buffer {
    // A block that holds a large value is larger.
    if (this.#bytes.length < to - from)
      this.#bytes = Buffer.allocUnsafeSlow(Math.max(to - from, 2 * this.#bytes.length));
    return this.#bytes.subarray(0, to - from);
  }
}

/** Verifies every block of a table of this size. The caller does the reading. */
export function* checkTable(bytes: number): Check {
  if (bytes < footerBytes) return 'its footer is invalid';
  const footer = yield { from: bytes - footerBytes, to: bytes };
  try {
    const ends = parseFooter(footer);
    const handles: BlockHandle[] = [];
    for (const end of ends) {
      const block = yield extentOf(end, bytes);
      checkBlock(block, end.offset, end);
      for (const handle of parseIndex(block)) handles.push(handle);
    }
    for (let at = 0; at < handles.length;) {
      const first = at;
      const { from, to } = extentOf(handles[at] as BlockHandle, bytes);
      let end = to;
      for (at += 1; at < handles.length; at += 1) {
        const next = extentOf(handles[at] as BlockHandle, bytes);
        if (next.from !== end || next.to - from > pieceBytes) break;
        end = next.to;
      }
      const piece = yield { from, to: end };
      for (const handle of handles.slice(first, at)) checkBlock(piece, from, handle);
    }
    const covered = [...ends, ...handles].reduce((sum, { size }) => sum + size + blockTrailerBytes, footerBytes);
    return covered === bytes ? undefined : `its blocks cover ${covered} of ${bytes} bytes`;
  } catch (error) {
    if (error instanceof RangeError) return error.message;
    throw error;
  }
}
