import fs from 'node:fs';
import path from 'node:path';
import { ClassicLevel } from 'classic-level';
import { DataDirectoryError, unusableError } from './data-directory.ts';
import { isOwn, lockName } from './layout.ts';
import { giveAllToOwner } from './ownership.ts';
import { openFailure } from '../leveldb/level-errors.ts';

/**
 * Keeps other processes out of `directory` until the returned function is called or this process ends. Rejects with a
 * DataDirectoryError.
 *
 * Node has no file locks, so this borrows the kernel lock (fcntl) of an empty LevelDB database. A pid file would
 * survive a crash and means nothing in another container. The lock is taken before the identity is read, so it cannot
 * be that of the state database.
 */
export async function lockDirectory(directory: string): Promise<() => Promise<void>> {
  const database = path.join(directory, lockName);
  const lock = new ClassicLevel(database, { writeBufferSize: 64 * 1024, cacheSize: 0 });
  try {
    await lock.open();
  } catch (error) {
    const failure = openFailure(directory, error);
    if (failure instanceof DataDirectoryError && failure.code === 'locked') throw failure;
    try {
      // The database holds no data, so it can be recreated. Only the locked file has to stay.
      for (const name of fs.readdirSync(database))
        if (name !== 'LOCK') fs.rmSync(path.join(database, name), { force: true });
      await lock.open();
    } catch {
      throw unusableError(directory, failure.cause);
    }
  } finally {
    // Even an attempt that fails creates files.
    giveAllToOwner(directory, isOwn);
  }
  return () => {
    giveAllToOwner(directory, isOwn);
    return lock.close();
  };
}
