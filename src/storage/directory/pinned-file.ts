/**
 * Detects that a path no longer leads to the file that the node opened. The system lets a process go on writing to a
 * file that was deleted, moved or unmounted, but a restart looks for it by its path.
 *
 * The node checks these paths periodically, off the event loop:
 * - The data directory, `log/` and `state/`, following symbolic links, and `identity.json` by its content.
 * - The active segment of the write-ahead log. Older segments only have to exist.
 * - Each LevelDB's manifest and log file. `CURRENT` only has to exist.
 *
 * It checks again before it writes a file of its own by path, so it leaves a replacement alone.
 */
import fs from 'node:fs';
import { fileIdentity } from '../../base/platform.ts';

/** The node must stop. Its files are not suspect, so nothing is quarantined. */
export class FileLost extends Error {
  override readonly name = 'FileLost';

  constructor(file: string, fate: 'missing' | 'replaced') {
    const what = fate === 'missing' ? 'deleted, moved or unmounted' : 'replaced';
    super(
      `${file} was ${what} while in use, so a restart would not find new writes; put the original back if it exists`,
    );
  }
}

/** Other errors, such as too many open files or a denied search, say nothing about the file. */
const missingCodes: readonly unknown[] = ['ENOENT', 'ENOTDIR', 'ELOOP', 'ESTALE'];

/** Resolves with undefined if `reading` fails although `file` may be there. Rejects only with a FileLost. */
export function unlessMissing<Result>(file: string, reading: Promise<Result>): Promise<Result | undefined> {
  return reading.catch((error: unknown) => throwIfMissing(file, error));
}

export function throwIfMissing(file: string, error: unknown): undefined {
  if (missingCodes.includes((error as NodeJS.ErrnoException).code)) throw new FileLost(file, 'missing');
}

/**
 * Pin only an open file, or a directory that contains one. Its inode number can then neither be reused by a replacement,
 * nor change on a file system that invents the numbers. The checks open nothing, so they release no fcntl lock.
 */
export class PinnedFile {
  readonly path: string;
  readonly #stats: fs.BigIntStats;

  constructor(path: string, stats = fs.statSync(path, { bigint: true })) {
    this.path = path;
    this.#stats = stats;
  }

  /** Rejects only with a FileLost. */
  async check(): Promise<void> {
    this.#compare(await unlessMissing(this.path, fs.promises.stat(this.path, { bigint: true })));
  }

  /** For callers that are about to block on the same disk anyway. */
  checkSync(): void {
    try {
      this.#compare(fs.statSync(this.path, { bigint: true }));
    } catch (error) {
      if (error instanceof FileLost) throw error;
      throwIfMissing(this.path, error);
    }
  }

  isInPlace(): Promise<boolean> {
    return this.check().then(
      () => true,
      () => false,
    );
  }

  #compare(found: fs.BigIntStats | undefined): void {
    if (found !== undefined && !isSameFile(found, this.#stats)) throw new FileLost(this.path, 'replaced');
  }
}

export function isSameFile(one: fs.BigIntStats, other: fs.BigIntStats): boolean {
  return fileIdentity(one) === fileIdentity(other);
}
