/**
 * A node's storage on disk, shared by all of its Raft groups. docs/internals/storage.md explains the design.
 *
 * `openLevelStorage` opens these entries of the data directory, and starts their background work:
 *
 *   log/           the Raft logs, in a write-ahead log (`wal/`) or a LevelDB, as `storage.logStore` chooses
 *   state/         the applied state, in a LevelDB (`leveldb/`)
 *   HIGHWATER      the last acknowledged log batch (`high-water.ts`)
 *   boot.json      the system boot during which LevelDB's tables were last verified (`leveldb/table-trust.ts`)
 *   *.syncpoints   only in tests, see `sync-points.ts`
 *
 * It passes both stores to `openNodeStorage` as a `Database`. The following parts know only that interface, so the
 * simulator runs the same code on databases in memory.
 *
 * - `recovery.ts` loads and checks the records of each group at startup.
 * - `NodeStorage` is the object that replicas call. It has a `Group` for each partition, and owns the shared caches.
 * - A `Group` consists of a `GroupLog`, a `GroupState` and a `StagingArea` for incoming snapshots. They serve reads
 *   and encode writes as records (`format/`), but start no batch themselves.
 * - `GroupCommit` has one `CommitQueue` for each store. `appendLog` and `stageState` only add to these queues, and
 *   `flush`, which the node calls once per event loop turn, starts the batches. The writes of a snapshot or a deletion
 *   call `flush` themselves. When a batch is durable, the groups learn of it first, and then the replicas that wait.
 *
 * Invariants:
 * - Each store has at most one batch in flight, so its writes become durable in the order of submission.
 * - The state is never durable ahead of its log (`group-commit.ts`), and a log is never compacted past the durable
 *   state (`Group.queued`). A restart can therefore always apply the entries that the state lacks.
 * - Installing a snapshot and deleting a replica change both stores. Each commits with one log batch, and the next
 *   start finishes the remaining steps (`snapshot/staging-area.ts`, `destruction.ts`).
 * - A failed batch is never retried. Nothing further is acknowledged, and `onFailure` must stop the node.
 */
import { randomInt } from 'node:crypto';
import path from 'node:path';
import type { StorageConfig } from '../config/config.ts';
import type { Logger } from '../base/logger.ts';
import type { StorageMeter } from '../core/ports/meters.ts';
import { allOrNone } from './all-or-none.ts';
import { syncDirectory } from '../base/sync-directory.ts';
import { prepareDirectory } from './directory/data-directory.ts';
import { storedLogStore } from './directory/identity.ts';
import { readAheadBytes } from './directory/read-ahead.ts';
import type { Database, DatabaseName, Databases, LogStoreName } from './database.ts';
import { openNodeStorage } from './node-storage.ts';
import { openHighWaterFile } from './high-water.ts';
import { openLevelStore, type LevelStoreOptions } from './leveldb/level-store.ts';
import { CompactionCycle } from './leveldb/compaction-cycle.ts';
import { watchCompactionThread } from './leveldb/compaction-thread.ts';
import { tableDescriptors } from './leveldb/table-descriptors.ts';
import { TableTrust } from './leveldb/table-trust.ts';
import { poolThreads } from './leveldb/thread-pool.ts';
import { openLogStore } from './log/log-store.ts';
import type { OfflineStorage } from './forced-recovery.ts';
import { cachedKeysMax } from './state/header-cache.ts';
import { recordSyncPoints } from './sync-points.ts';

const noHardLinks =
  'cannot create hard links in the data directory, so a compaction may hide corruption; ' +
  'use a file system with hard links, and run the node as the owner of its files';

export interface LevelStorageOptions {
  /** The node's data directory. Created if it is missing. */
  readonly directory: string;
  readonly config: StorageConfig;
  /** The node's start counter, from `openIdentity`. */
  readonly startCount: number;
  /** Called once, if a batch cannot be made durable. The node must stop. */
  readonly onFailure: (error: unknown) => void;
  /** How long a snapshot transfer that a restart interrupted can be resumed. See `NodeStorageOptions`. */
  readonly snapshotResumeMs?: number;
  readonly logger?: Logger;
  readonly meter?: StorageMeter | undefined;
}

export interface LevelStorage extends OfflineStorage {
  /** Tells both stores whether the disk is low on space. While it is, they reclaim the space of deleted records. */
  saveSpace(isLow: boolean): void;
  /** Rejects with a FileLost if a restart would not find the files of the log or the state. */
  checkFiles(): Promise<void>;
  /** Fails the storage for a cause that was found outside it. No further batch is written or acknowledged. */
  fail(error: unknown): void;
  /** Tracks how close the state database is to its next level-0 compaction, so that nodes can stagger theirs. */
  readonly compactionCycle: CompactionCycle;
  /** The number of tables in the state database, and the numbers of keys and tables beyond which requests slow down. */
  capacity(): { readonly cachedKeysMax: number; readonly tables: number; readonly openTablesMax: number };
  /** The number of completed prefetches, and the device's read-ahead. Undefined if the read-ahead is unknown. */
  diskReads(): { readonly prefetches: number; readonly readAheadBytes: number } | undefined;
}

/**
 * Opens and verifies the stored data. Rejects with a DataDirectoryError if the directory is unusable, and with a
 * StorageCorruption if data is missing or corrupt. The node must then take no part in the cluster.
 */
export async function openLevelStorage(options: LevelStorageOptions): Promise<LevelStorage> {
  const { directory, config, logger, onFailure } = options;
  const startedAt = performance.now();
  prepareDirectory(directory);
  const logStore = chooseLogStore(options);
  const compactionThread = await watchCompactionThread(after);
  const highWaterFile = path.join(directory, 'HIGHWATER');
  const highWater = openHighWaterFile(highWaterFile);
  const { tableCheckMs } = config;
  const trust = new TableTrust({ directory, highWaterFile, tableCheckMs, after, onFailure });
  const descriptors = tableDescriptors(logStore === 'leveldb' ? 2 : 1);
  const opened: Database[] = [];
  const open = async <Store extends { readonly database: Database }>(
    name: DatabaseName,
    openStore: (storeOptions: LevelStoreOptions) => Promise<Store>,
  ): Promise<Store> => {
    const databaseDirectory = path.join(directory, name);
    const store = await openStore({
      directory: databaseDirectory,
      config,
      // Once a batch has been acknowledged, an empty database must not replace a missing one.
      mayCreate: highWater.read() === undefined,
      trustedBefore: trust.before,
      descriptors,
      after,
      onFailure,
      onLinksUnsupported: (err) => logger?.warn({ err, directory }, noHardLinks),
    });
    opened.push(store.database);
    syncDirectory(databaseDirectory);
    if (config.recordSyncPoints) recordSyncPoints(databaseDirectory);
    return store;
  };
  try {
    const [log, state] = await allOrNone([
      open('log', (storeOptions) => openLogStore(logStore, storeOptions)),
      open('state', openLevelStore),
    ]);
    compactionThread.lowerPriority(config.mergeNiceness);
    trust.check([...log.checked.trusted, ...state.checked.trusted]);
    const compactionCycle = new CompactionCycle({ database: state.database, onFailure });
    const closeState = async (): Promise<void> => {
      compactionThread.stop();
      await trust.stop();
      await compactionCycle.stop();
      await state.database.close();
    };
    const databases: Databases = { log: log.database, state: { ...state.database, close: closeState } };
    syncDirectory(directory);
    const onSynced = (name: DatabaseName): void => recordSyncPoints(path.join(directory, name));
    const storage = await openNodeStorage({
      databases,
      highWater,
      config,
      startCount: options.startCount,
      after,
      afterTurn: setImmediate,
      snapshotResumeMs: options.snapshotResumeMs,
      hashSecret: [randomInt(2 ** 32), randomInt(2 ** 32)],
      onFailure,
      onBulkDelete: (name, partition) => (name === 'log' ? log : state).reclaim(partition),
      prefetch: {
        get: (key) => state.database.prefetch(key),
        poolThreads: poolThreads(),
        nowMs: () => performance.now(),
      },
      meter: {
        batchBegun: (database, batch) => {
          if (database === 'state') compactionCycle.wrote(batch.bytes);
          return options.meter?.batchBegun(database, batch) ?? (() => undefined);
        },
      },
      ...(config.recordSyncPoints && config.sync ? { onSynced } : {}),
    });
    const checkedBytes = log.checked.bytes + state.checked.bytes;
    const openMs = Math.round(performance.now() - startedAt);
    logger?.info({ directory, logStore, checkedBytes, openMs }, 'storage is open');
    const saveSpace = (isLow: boolean): void => {
      log.saveSpace(isLow);
      state.saveSpace(isLow, () => storage.rangeViewsClosed());
    };
    const capacity: LevelStorage['capacity'] = () => ({
      // Once the header cache has overflowed, the keys that it holds are the limit: other keys stay uncached until the
      // cache is refilled, even if they would fit again.
      cachedKeysMax: Math.min(cachedKeysMax(config.headerCacheBytes), storage.headers.keysIfOverflowed ?? Infinity),
      tables: state.database.tableCount(),
      openTablesMax: descriptors.openMax,
    });
    // An open file keeps the read-ahead that it was opened with, so a new device setting needs a restart.
    const readAhead = readAheadBytes(path.join(directory, 'state'));
    const diskReads: LevelStorage['diskReads'] = () =>
      readAhead === undefined ? undefined : { prefetches: storage.prefetcher.counts.done, readAheadBytes: readAhead };
    const checkFiles = (): Promise<void> => log.database.checkFiles().then(() => state.database.checkFiles());
    return Object.assign(storage, { saveSpace, checkFiles, compactionCycle, capacity, diskReads });
  } catch (error) {
    compactionThread.stop();
    await trust.stop();
    for (const database of opened) await database.close();
    highWater.close();
    throw error;
  }
}

/**
 * A data directory keeps the log store that it was created with, even if `storage.logStore` names the other one. If the
 * node refused to start instead, a change to a shared configuration file would cause an outage. Offline tools must also
 * open either kind of directory, and they have no configuration.
 */
function chooseLogStore({ directory, config, logger }: LevelStorageOptions): LogStoreName {
  const logStore = storedLogStore(directory) ?? config.logStore;
  if (logStore !== config.logStore) {
    logger?.warn(
      { directory },
      `storage.logStore is ${config.logStore}, but the data directory was created with ${logStore} and keeps it; ` +
        'to switch, rebuild this node from an empty directory',
    );
  }
  return logStore;
}

function after(delayMs: number, callback: () => void): () => void {
  const timer = setTimeout(callback, delayMs);
  return () => clearTimeout(timer);
}
