/** Opens one of a node's LevelDB databases, with table verification and background compaction. */
import fs from 'node:fs';
import path from 'node:path';
import type { PartitionId } from '../../core/ports/ids.ts';
import { readFailure } from '../corruption.ts';
import { databaseFiles } from '../directory/layout.ts';
import { ReclaimSchedule } from '../reclaim-schedule.ts';
import { compactDeadTables, examinedBytesMin, totalBytes } from './dead-tables.ts';
import { openLevelDatabase, type LevelDatabase, type LevelDatabaseOptions } from './level-database.ts';
import { SpaceReclaimer } from './space-reclaimer.ts';
import { checkTables, type CheckedTables } from './table-check.ts';
import { TombstoneCompactor } from './tombstone-compactor.ts';

export interface LevelStoreOptions extends LevelDatabaseOptions {
  /** See `TableTrust.before`. */
  readonly trustedBefore: (tables: number) => number;
}

export interface LevelStore {
  readonly database: LevelDatabase;
  readonly checked: CheckedTables;
  /** Returns the space of the records that were deleted from a partition in bulk. */
  reclaim(partition: PartitionId): void;
  /** While the disk is low, the space of deleted records is reclaimed. See `SpaceReclaimer.setDiskLow`. */
  saveSpace(isLow: boolean, viewsClosed?: () => Promise<void>): void;
}

/** Rejects with a DataDirectoryError or a StorageCorruption. Never creates a database over the remains of another. */
export async function openLevelStore(options: LevelStoreOptions): Promise<LevelStore> {
  const { directory, config, after, onFailure } = options;
  const files = databaseFiles(directory);
  const mayCreate = options.mayCreate && !files.some((name) => /\.(log|ldb|wal)$/.test(name));
  for (const name of files) if (name.endsWith('.log')) await checkReadable(path.join(directory, name));
  // A compaction of corrupt tables would copy the corruption into new ones, or abort the process.
  const checked = await checkTables(directory, options.trustedBefore);
  const level = await openLevelDatabase({ ...options, mayCreate });
  const upkeep = { database: level, config, after, nowMs: () => performance.now(), onFailure };
  const space = new SpaceReclaimer(upkeep);
  const tombstones = new TombstoneCompactor(upkeep);
  const schedule = new ReclaimSchedule({
    ...upkeep,
    steps: (scope) => compactDeadTables(level, scope, config.tableBytesMax),
  });
  if (totalBytes(level.tables().values()) >= examinedBytesMin) schedule.request('all');
  const close = async (): Promise<void> => {
    await Promise.all([space.stop(), tombstones.stop(), schedule.stop()]);
    await level.close();
  };
  return {
    database: { ...tombstones.observing(space.observing(level)), close },
    checked,
    reclaim: (partition) => schedule.request(partition),
    saveSpace(isLow, viewsClosed) {
      if (isLow) space.requestFullPass();
      space.setDiskLow(isLow, viewsClosed);
    },
  };
}

/** LevelDB treats a read error in one of its log files as the end of the file, and then deletes the file. */
async function checkReadable(file: string): Promise<void> {
  const buffer = Buffer.allocUnsafe(1024 * 1024);
  await using handle = await fs.promises.open(file);
  try {
    while ((await handle.read(buffer, 0, buffer.length)).bytesRead > 0);
  } catch (error) {
    throw readFailure(file, error);
  }
}
