/**
 * Verifies every block of LevelDB's tables before LevelDB opens them.
 *
 * Each block has a checksum, but LevelDB never verifies it with the options that classic-level uses. A flipped bit can
 * then hide a key or expose an older version, and our record checksums reveal neither. Each start therefore verifies
 * the tables that the manifest lists. Other table files are left over from a crash, and LevelDB deletes them.
 * `live-tables.ts` takes over while the node runs.
 *
 * Format: LevelDB's doc/table_format.md.
 */
import fs from 'node:fs';
import { allOrNone } from '../all-or-none.ts';
import { readFailure, StorageCorruption } from '../corruption.ts';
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

/** Yields each extent to read and receives its bytes, which it does not retain. Returns the problem, if any. */
type TableCheckSteps = Generator<Extent, string | undefined, Buffer>;

/**
 * Tables read concurrently, so that disk reads overlap with checksumming and with loading the program. Node reads files
 * on four threads, and one is left for modules. Worker threads would each cost 100 ms of CPU time to start.
 */
const tablesAtOnce = 3;
/** Small enough to stay in the CPU cache until it is verified. Fresh memory also costs more than the read itself. */
const chunkBytes = 1024 * 1024;

export interface CheckedTables {
  /** The total size of the verified tables. */
  readonly bytes: number;
  /** The tables of which only the existence and the size were checked. */
  readonly trusted: readonly LiveTable[];
}

/**
 * Rejects with a StorageCorruption that names the file. A directory without a database passes. Tables last modified before
 * `trustedBefore(tableCount)`, in ms since 1970, are left for `checkLater`.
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
      if (!fs.existsSync(table.file)) throw new StorageCorruption(`table file ${tableName(table.number)} is missing`);
      await using handle = await fs.promises.open(table.file);
      const { size, mtimeMs } = await handle.stat();
      if (size !== table.bytes) throw corruptTable(table, `has ${size} of ${table.bytes} bytes`);
      if (mtimeMs < trustedBeforeMs) trusted.push(table);
      else await verifyBlocks(handle, table, memory);
    }
  };
  await allOrNone(Array.from({ length: tablesAtOnce }, checkEach));
  const bytesOf = (some: readonly LiveTable[]): number => some.reduce((sum, { bytes }) => sum + bytes, 0);
  return { bytes: bytesOf(tables) - bytesOf(trusted), trusted };
}

/**
 * Verifies tables that are in use and awaits `shouldContinue` between reads. Rejects with a StorageCorruption. Skips tables
 * that were compacted meanwhile, which `live-tables.ts` verifies. Resolves to whether it verified all others.
 */
export async function checkLater(
  tables: readonly LiveTable[],
  shouldContinue: () => Promise<boolean>,
): Promise<boolean> {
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
      if (!(await verifyBlocks(handle, table, memory, shouldContinue))) return false;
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

/** Resolves to false if `shouldContinue` stopped it early. */
async function verifyBlocks(
  handle: fs.promises.FileHandle,
  table: Pick<LiveTable, 'number' | 'bytes'>,
  memory: ReadBuffer,
  shouldContinue?: () => Promise<boolean>,
): Promise<boolean> {
  const check = checkTable(table.bytes);
  let step = check.next();
  while (step.done !== true) {
    const chunk = memory.of(step.value);
    for (let filled = 0; filled < chunk.length;) {
      const { bytesRead } = await handle
        .read(chunk, filled, chunk.length - filled, step.value.from + filled)
        .catch((error: unknown) => {
          throw readFailure(`table file ${tableName(table.number)}`, error);
        });
      if (bytesRead === 0) throw corruptTable(table, 'was truncated during a read');
      filled += bytesRead;
    }
    step = check.next(chunk);
    if (shouldContinue !== undefined && !(await shouldContinue())) return false;
  }
  if (step.value !== undefined) throw corruptTable(table, `is corrupt: ${step.value}`);
  return true;
}

function corruptTable({ number }: Pick<LiveTable, 'number'>, problem: string): StorageCorruption {
  return new StorageCorruption(`table file ${tableName(number)} ${problem}`);
}

/** Verifies a table that the manifest no longer lists. Rejects with a StorageCorruption. */
export async function checkTableFile({ number, file }: Pick<LiveTable, 'number' | 'file'>): Promise<void> {
  await using handle = await fs.promises.open(file);
  await verifyBlocks(handle, { number, bytes: (await handle.stat()).size }, new ReadBuffer());
}

/** Reused for every read. */
export class ReadBuffer {
  #bytes = Buffer.alloc(0);

  of({ from, to }: Extent): Buffer {
    // A block with a large value can exceed `chunkBytes`.
    if (this.#bytes.length < to - from)
      this.#bytes = Buffer.allocUnsafeSlow(Math.max(to - from, 2 * this.#bytes.length));
    return this.#bytes.subarray(0, to - from);
  }
}

/** Verifies every block of a table of this size. The caller does the reading. */
export function* checkTable(bytes: number): TableCheckSteps {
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
        if (next.from !== end || next.to - from > chunkBytes) break;
        end = next.to;
      }
      const chunk = yield { from, to: end };
      for (const handle of handles.slice(first, at)) checkBlock(chunk, from, handle);
    }
    const covered = [...ends, ...handles].reduce((sum, { size }) => sum + size + blockTrailerBytes, footerBytes);
    return covered === bytes ? undefined : `its blocks cover ${covered} of ${bytes} bytes`;
  } catch (error) {
    if (error instanceof RangeError) return error.message;
    throw error;
  }
}
