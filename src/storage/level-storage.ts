/**
 * A node's storage on its disk. In the data directory:
 *
 *   log/           Raft's records, in files of our own
 *   state/         the state machines' records, in a LevelDB
 *   state/links/   hard links to its tables, see `table-links.ts`
 *   HIGHWATER      the last batch of the log that anybody was told of
 *   boot.json      during which run of the system the tables were last found whole
 *   *.syncpoints   only when asked for, see `sync-points.ts`
 */
import { randomInt } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';
import type { StorageConfig } from '../config/config.ts';
import type { Logger } from '../base/logger.ts';
import type { StorageMeter } from '../metrics/ports.ts';
import { allOrNone } from './all-or-none.ts';
import { prepareDirectory, syncDirectory } from './directory/data-directory.ts';
import type { Database, DatabaseName, Databases } from './database.ts';
import { openGroupCommit } from './group-commit.ts';
import { openHighWaterFile } from './high-water.ts';
import { openLevelDatabase, type LevelDatabase } from './leveldb/level-database.ts';
import { MergeCycle } from './leveldb/merge-cycle.ts';
import { watchMergeThread } from './leveldb/merge-thread.ts';
import type { OfflineStorage } from './reincarnation.ts';
import { SpaceReclaimer } from './leveldb/space-reclaimer.ts';
import { recordSyncPoints } from './sync-points.ts';
import { checkTables, type CheckedTables } from './leveldb/table-check.ts';
import { TableTrust } from './leveldb/table-trust.ts';
import { maybeUpgradeLog } from './wal/upgrade.ts';
import { openWriteAheadLog, type WriteAheadLog } from './wal/write-ahead-log.ts';

const noHardLinks =
  'cannot create hard links in the data directory, so a compaction may hide corruption; ' +
  'use a file system with hard links, and run the node as the owner of its files';

export interface LevelStorageOptions {
  /** The node's data directory; made when missing. */
  readonly directory: string;
  readonly config: StorageConfig;
  /** This start of the node, as `openIdentity` counted it. */
  readonly incarnation: number;
  /** Runs once, when a batch could not be made durable: the node must stop. */
  readonly onFailure: (error: unknown) => void;
  readonly logger?: Logger;
  /** Hears of each batch. */
  readonly meter?: StorageMeter | undefined;
}

export interface LevelStorage extends OfflineStorage {
  /** Whether the disk has little room left: then what deleted records take is given back without delay. */
  saveSpace(isLow: boolean): void;
  /** Of the state's database. */
  readonly mergeCycle: MergeCycle;
}

/**
 * Opens, reads and judges what is stored. Fails with a DataDirectoryError when the directory can't be used, and with a
 * StorageDamage that says what is missing or corrupt; the node then must not take part in anything.
 */
export async function openLevelStorage(options: LevelStorageOptions): Promise<LevelStorage> {
  const { directory, config } = options;
  const startedAt = performance.now();
  prepareDirectory(directory);
  const mergeThread = await watchMergeThread(after);
  const highWaterFile = path.join(directory, 'HIGHWATER');
  const highWater = openHighWaterFile(highWaterFile);
  const { tableCheckMs } = config;
  const trust = new TableTrust({ directory, highWaterFile, tableCheckMs, after, onFailure: options.onFailure });
  const opened: Database[] = [];
  const isOpen = <Opened extends Database>(database: Opened, databaseDirectory: string): Opened => {
    opened.push(database);
    syncDirectory(databaseDirectory);
    if (config.recordSyncPoints) recordSyncPoints(databaseDirectory);
    return database;
  };
  try {
    // With any batch acknowledged there was a database: an empty one must not be made in its place.
    const acknowledged = highWater.read() !== undefined;
    const openLog = async (): Promise<WriteAheadLog> => {
      const logDirectory = path.join(directory, 'log');
      await maybeUpgradeLog({ directory: logDirectory, config, after, onFailure: options.onFailure });
      return isOpen(
        await openWriteAheadLog({ directory: logDirectory, config, mayCreate: !acknowledged }),
        logDirectory,
      );
    };
    const openState = async (): Promise<{ readonly state: LevelDatabase; readonly checked: CheckedTables }> => {
      const stateDirectory = path.join(directory, 'state');
      const mayCreate = !acknowledged && !hasDatabaseFiles(stateDirectory);
      // LevelDB must not run a compaction over damaged tables: it would write the damage into new ones, or abort.
      const checked = await checkTables(stateDirectory, trust.before);
      const { onFailure } = options;
      const onLinksUnsupported = (err: unknown): void => options.logger?.warn({ err, directory }, noHardLinks);
      const state = await openLevelDatabase({
        directory: stateDirectory,
        config,
        mayCreate,
        after,
        onFailure,
        onLinksUnsupported,
      });
      return { state: isOpen(state, stateDirectory), checked };
    };
    const [log, { state, checked }] = await allOrNone([openLog(), openState()]);
    mergeThread.giveWay(config.mergeNiceness);
    trust.check(checked.trusted);
    const space = new SpaceReclaimer({
      database: state,
      config,
      after,
      nowMs: () => performance.now(),
      onFailure: options.onFailure,
    });
    const mergeCycle = new MergeCycle({ database: state, onFailure: options.onFailure });
    const closeState = async (): Promise<void> => {
      mergeThread.stop();
      await trust.stop();
      await space.stop();
      await mergeCycle.stop();
      await state.close();
    };
    const databases: Databases = { log, state: { ...space.noticing(state), close: closeState } };
    syncDirectory(directory);
    const onSynced = (name: DatabaseName): void => recordSyncPoints(path.join(directory, name));
    const storage = await openGroupCommit({
      databases,
      highWater,
      config,
      incarnation: options.incarnation,
      after,
      afterTurn: setImmediate,
      hashSecret: [randomInt(2 ** 32), randomInt(2 ** 32)],
      onFailure: options.onFailure,
      meter: {
        batchBegun: (database, batch) => {
          if (database === 'state') mergeCycle.wrote(batch.bytes);
          return options.meter?.batchBegun(database, batch) ?? (() => undefined);
        },
      },
      ...(config.recordSyncPoints && config.sync ? { onSynced } : {}),
    });
    options.logger?.info(
      {
        directory,
        checkedBytes: checked.bytes,
        openMs: Math.round(performance.now() - startedAt),
      },
      'storage is open',
    );
    const saveSpace = (isLow: boolean): void => {
      log.hurry(isLow);
      if (isLow) space.requestFullPass();
      space.hurry(isLow);
    };
    return Object.assign(storage, { saveSpace, mergeCycle });
  } catch (error) {
    mergeThread.stop();
    await trust.stop();
    for (const database of opened) await database.close();
    highWater.close();
    throw error;
  }
}

function hasDatabaseFiles(databaseDirectory: string): boolean {
  if (!fs.existsSync(databaseDirectory)) return false;
  return fs.readdirSync(databaseDirectory).some((name) => name.endsWith('.log') || name.endsWith('.ldb'));
}

function after(delayMs: number, callback: () => void): () => void {
  const timer = setTimeout(callback, delayMs);
  return () => clearTimeout(timer);
}
