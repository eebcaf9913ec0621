/** Opens the database of the Raft log, which is either a write-ahead log or a LevelDB. */
import type { PartitionId } from '../../core/ports/ids.ts';
import type { Database, LogStoreName } from '../database.ts';
import { openLevelStore, type LevelStoreOptions } from '../leveldb/level-store.ts';
import type { CheckedTables } from '../leveldb/table-check.ts';
import { ReclaimSchedule } from '../reclaim-schedule.ts';
import { openWriteAheadLog } from '../wal/write-ahead-log.ts';

export interface LogStore {
  readonly database: Database & { checkFiles(): Promise<void> };
  readonly checked: CheckedTables;
  /** Returns the space of the records that were deleted from a partition in bulk. */
  reclaim(partition: PartitionId): void;
  /** While the disk is low, the space of deleted entries is reclaimed without delay. */
  saveSpace(isLow: boolean): void;
}

/** The log is read only at startup and for followers or watchers that lag, and then in order. */
const blockCacheBytesMax = 4 * 1024 * 1024;

/** Rejects with a DataDirectoryError or a StorageCorruption. */
export async function openLogStore(name: LogStoreName, options: LevelStoreOptions): Promise<LogStore> {
  switch (name) {
    case 'wal':
      return openWalStore(options);
    case 'leveldb': {
      const blockCacheBytes = Math.min(options.config.blockCacheBytes, blockCacheBytesMax);
      return openLevelStore({ ...options, config: { ...options.config, blockCacheBytes } });
    }
  }
}

async function openWalStore(options: LevelStoreOptions): Promise<LogStore> {
  const log = await openWriteAheadLog(options);
  const schedule = new ReclaimSchedule({ ...options, nowMs: () => performance.now(), steps: () => log.shrink() });
  if (log.canShrink()) schedule.request('all');
  const closeLog = log.close.bind(log);
  const close = async (): Promise<void> => {
    await schedule.stop();
    await closeLog();
  };
  return {
    database: Object.assign(log, { close }),
    checked: { bytes: 0, trusted: [] },
    reclaim: (partition) => schedule.request(partition),
    saveSpace: (isLow) => log.setDiskLow(isLow),
  };
}
