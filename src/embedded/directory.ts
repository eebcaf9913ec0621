/** Keeps other stores of this process, and other users of the machine, out of a data directory. */
import fs from 'node:fs';
import path from 'node:path';
import { DataDirectoryError, prepareDirectory } from '../storage/directory/data-directory.ts';
import { lockDirectory } from '../storage/directory/directory-lock.ts';
import { isOwn, lockName } from '../storage/directory/layout.ts';
import { giveAllToOwner, giveToOwner } from '../storage/directory/ownership.ts';
import { checkCollisions } from './collisions.ts';
import { claimInProcess } from './process-claim.ts';
import { guardName } from './rendezvous.ts';

export interface ClaimedDirectory {
  /** Without symbolic links. */
  readonly path: string;
  release(): Promise<void>;
}

/**
 * Creates the directory if it is missing. Rejects with a DataDirectoryError.
 *
 * Safety: a second store of this process must not even try the node's lock. Closing a descriptor of the lock file drops
 * the process's fcntl lock, and lets other processes in. `claimInProcess` refuses such a store. Version 0.2 makes no
 * claim but locks the guard, which refuses it if it shares this LevelDB and its table of locked paths.
 */
export async function claimDirectory(directory: string): Promise<ClaimedDirectory> {
  prepareDirectory(directory);
  const real = fs.realpathSync.native(directory);
  checkCollisions(real);
  const guard = path.join(real, guardName);
  prepareDirectory(guard);
  giveToOwner(guard);
  const inUse = (user: string): Error =>
    new DataDirectoryError('locked', `data directory ${real} is in use by ${user}`);
  const lockFiles = [guard, real].map((locked) => path.join(locked, lockName, 'LOCK'));
  const releaseClaim = await claimInProcess(guard, lockFiles);
  if (releaseClaim === undefined) throw inUse('another store of this process');
  try {
    const unlock = await lockDirectory(guard);
    return { path: real, release: () => unlock().finally(releaseClaim) };
  } catch (error) {
    releaseClaim();
    if (!(error instanceof DataDirectoryError && error.code === 'locked')) throw error;
    const isOurs = /already held by process/.test((error.cause as Error).message);
    throw inUse(isOurs ? 'another store of this process' : 'another process');
  }
}

/**
 * The application may have created the directory with the usual mode. One that also has files of the application keeps
 * it: the node creates its own entries without access for others.
 */
export function keepPrivate(directory: string): void {
  if (!fs.readdirSync(directory).every(isOfStore)) return;
  const { mode, uid } = fs.statSync(directory);
  // Only the owner may change the mode. A volume often belongs to root.
  if (uid === process.geteuid?.() && (mode & 0o077) !== 0) fs.chmodSync(directory, mode & ~0o077);
}

/** See `ownership.ts`. */
export function giveStoreToOwner(directory: string): void {
  giveAllToOwner(directory, isOfStore);
}

function isOfStore(name: string): boolean {
  return isOwn(name) || name === guardName;
}
