/** Keeps other stores of this process, and other users of the machine, out of a data directory. */
import fs from 'node:fs';
import path from 'node:path';
import { DataDirectoryError, prepareDirectory } from '../storage/directory/data-directory.ts';
import { lockDirectory } from '../storage/directory/directory-lock.ts';
import { isOwn } from '../storage/directory/layout.ts';

export interface ClaimedDirectory {
  /** Without symbolic links. */
  readonly path: string;
  release(): Promise<void>;
}

const guardName = 'embedded';

/**
 * Creates the directory if it is missing. Rejects with a DataDirectoryError.
 *
 * Safety: a second store of this process must not even try the node's lock. LevelDB would refuse it, but would close a
 * descriptor of the lock file, which drops the process's fcntl lock and admits other processes. A second lock therefore
 * guards the first. It needs only LevelDB's table of locked paths, which all threads share and which compares them as text.
 */
export async function claimDirectory(directory: string): Promise<ClaimedDirectory> {
  prepareDirectory(directory);
  const real = fs.realpathSync.native(directory);
  const guard = path.join(real, guardName);
  prepareDirectory(guard);
  try {
    return { path: real, release: await lockDirectory(guard) };
  } catch (error) {
    if (!(error instanceof DataDirectoryError && error.code === 'locked')) throw error;
    const isOurs = /already held by process/.test((error.cause as Error).message);
    const user = isOurs ? 'another store of this process' : 'another process';
    throw new DataDirectoryError('locked', `data directory ${real} is in use by ${user}`);
  }
}

/**
 * The application may have created the directory with the usual mode. One that also has files of the application keeps
 * it: the node creates its own entries without access for others.
 */
export function keepPrivate(directory: string): void {
  if (!fs.readdirSync(directory).every((name) => isOwn(name) || name === guardName)) return;
  const { mode, uid } = fs.statSync(directory);
  // Only the owner may change the mode. A volume often belongs to root.
  if (uid === process.geteuid?.() && (mode & 0o077) !== 0) fs.chmodSync(directory, mode & ~0o077);
}
