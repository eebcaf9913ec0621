import fs from 'node:fs';
import path from 'node:path';
import { canRemoveOpenFiles } from '../../base/platform.ts';
import { ClassicLevel } from 'classic-level';
import type { StorageConfig } from '../../config/config.ts';
import type { Clock } from '../../base/clock.ts';
import { blockCacheBytesMax } from './cache-limit.ts';
import { StorageCorruption } from '../corruption.ts';
import { prepareDirectory } from '../directory/data-directory.ts';
import {
  flatten,
  type StateDatabase,
  type DatabaseBatch,
  type DatabaseReader,
  type DatabaseRecord,
  type DatabaseSnapshot,
  type ScanRange,
} from '../database.ts';
import { afterAllKeys } from '../format/keys.ts';
import { asCorruption, openFailure } from './level-errors.ts';
import { LevelFiles } from './level-files.ts';
import { highWaterMarkBytes, scanChunks, type Snapshot } from './level-scan.ts';
import { LiveTables } from './live-tables.ts';
import type { LiveTable } from './manifest.ts';
import { RangeCompactions } from './range-compactions.ts';
import { tableDescriptors, type TableDescriptors } from './table-descriptors.ts';
import { TableLinks } from './table-links.ts';
import { giveAllToOwner, giveToOwner } from '../directory/ownership.ts';

export interface LevelDatabase extends StateDatabase {
  getUnverified(key: Buffer): Buffer | undefined;
  /** Reads the record on a pool thread, without verifying it. `close` waits for it. */
  prefetch(key: Buffer): Promise<unknown>;
  /** An unverified lookup on a pool thread, for estimates only. It leaves errors to the reads that verify. */
  seemsDeleted(key: Buffer): Promise<boolean>;
  /** Writes the memtable to a table. */
  flush(): Promise<void>;
  /**
   * Compacts all tables that overlap the range, which drops its deleted records. Keep the range small, because
   * LevelDB's own compactions wait meanwhile.
   */
  compactRange(from: Buffer, to: Buffer): Promise<void>;
  /** Like `compactRange`, but also rewrites the range's deepest tables, which no table above them may overlap. */
  rewriteRange(from: Buffer, to: Buffer): Promise<void>;
  /** Compacts the current level-0 tables, but none that are flushed meanwhile. */
  compactLevel0(): Promise<void>;
  /** Deletes compacted tables that an iterator had kept. LevelDB itself does so only at its next compaction. */
  deleteObsolete(): Promise<void>;
  obsoleteTables(): number;
  /** The live tables by number. */
  tables(): ReadonlyMap<number, LiveTable>;
  readonly openSnapshots: ReadonlySet<unknown>;
  level0Tables(): number;
  tableCount(): number;
  /** Rejects with a FileLost if a restart would not find the files that writes go to. */
  checkFiles(): Promise<void>;
}

export interface LevelDatabaseOptions {
  readonly directory: string;
  readonly config: StorageConfig;
  readonly mayCreate: boolean;
  /** Default: the limits for the only database of a process. */
  readonly descriptors?: TableDescriptors;
  readonly after: Clock['after'];
  /** Called when a table is found corrupt or cannot be verified, or its link cannot be synced. */
  readonly onFailure: (error: unknown) => void;
  /** Called once if the file system has no hard links. */
  readonly onLinksUnsupported?: (error: unknown) => void;
}

/** Opens a LevelDB, or creates it if `mayCreate`. Rejects with a DataDirectoryError or a StorageCorruption. */
export async function openLevelDatabase(options: LevelDatabaseOptions): Promise<LevelDatabase> {
  const { directory, config, after, onFailure, descriptors = tableDescriptors(1) } = options;
  // Opening below a path that cannot be created never returns, so that is checked first.
  prepareDirectory(directory);
  giveToOwner(directory);
  const links = new TableLinks(directory, options);
  let level: OpenedLevel['level'] | undefined;
  try {
    const recovered = await links.recover();
    level = await openLevel(options, descriptors.openMax);
    const files = new LevelFiles(directory);
    // A compacted table is held until its name is gone, which holding it must not prevent.
    const limits = { checkMs: config.tableCheckMs, heldMax: canRemoveOpenFiles ? descriptors.heldMax : 0 };
    const tables = new LiveTables({ databaseDirectory: directory, links, recovered, ...limits, after, onFailure });
    return databaseOf({ level, tables, links }, files, config);
  } catch (error) {
    await level?.close();
    await links.close();
    throw error;
  }
}

async function openLevel(options: LevelDatabaseOptions, maxOpenFiles: number): Promise<OpenedLevel['level']> {
  const { directory, config } = options;
  if (!options.mayCreate && !fs.existsSync(path.join(directory, 'CURRENT'))) {
    throw new StorageCorruption(`${directory} held a database and holds none now`);
  }
  // LevelDB's log is not preallocated, because that would double the bytes written.
  const level = new ClassicLevel<Buffer, Buffer>(directory, {
    keyEncoding: 'buffer',
    valueEncoding: 'buffer',
    writeBufferSize: config.writeBufferBytes,
    cacheSize: Math.min(config.blockCacheBytes, blockCacheBytesMax),
    compression: config.compression,
    maxFileSize: config.tableBytesMax,
    blockSize: config.blockBytes,
    maxOpenFiles,
  });
  try {
    await level.open();
    giveAllToOwner(directory);
  } catch (error) {
    throw openFailure(directory, error);
  }
  return level;
}

function databaseOf(opened: OpenedLevel, files: LevelFiles, config: StorageConfig): LevelDatabase {
  const { level, tables, links } = opened;
  const compactions = new RangeCompactions();
  const openSnapshots = new Set<Snapshot>();
  return {
    ...readerOf(opened),
    getUnverified: (key) => lookUp(opened, key, noOptions),
    prefetch: (key) => level.get(key),
    seemsDeleted: (key) =>
      level.get(key, { fillCache: false }).then(
        (value) => value === undefined,
        () => false,
      ),
    batch: () => compactions.marked(new LevelBatch(level, config.sync)),
    snapshot: () => openSnapshot(opened, openSnapshots),
    openSnapshots,
    flush: () => flush(level),
    approximateBytes: (from, to) => level.approximateSize(from, to),
    compactRange: (from, to) => compactions.during(level.compactRange(from, to)),
    rewriteRange: (from, to) => compactions.during(rewriteRange(level, from, to)),
    compactLevel0: () => compactLevel0(level),
    deleteObsolete: async () => {
      if (tables.keepsObsolete()) await flush(level);
    },
    obsoleteTables: () => tables.obsoleteCount,
    tables: () => tables.current(),
    level0Tables: () => Number(level.getProperty('leveldb.num-files-at-level0')),
    tableCount: () => tables.count,
    checkFiles: () => files.check(),
    close: async () => {
      await level.close();
      const isInPlace = await files.directory.isInPlace();
      tables.close({ isInPlace });
      if (isInPlace) await links.close();
    },
  };
}

/** LevelDB flushes before it compacts a range, and no table reaches this one. It also deletes obsolete tables. */
function flush(level: OpenedLevel['level']): Promise<void> {
  const afterAllTables = Buffer.concat([afterAllKeys, Buffer.of(0xff)]);
  return level.compactRange(afterAllTables, afterAllTables);
}

/**
 * LevelDB compacts by key range, and includes every level-0 table that overlaps a selected one. A tombstone at
 * `afterAllKeys` extends the next flushed table to a key that no other table reaches. Compacting that single key
 * selects this table and those that overlap it, but no later ones. The compaction drops the tombstone.
 */
async function compactLevel0(level: OpenedLevel['level']): Promise<void> {
  await level.del(afterAllKeys);
  await level.compactRange(afterAllKeys, afterAllKeys);
}

/**
 * LevelDB can flush a memtable straight to the deepest level, with its tombstones and the records that they delete, and
 * a manual compaction never starts from that level. So the memtable is flushed first, and then two more tombstones span
 * the range. On their way down they are merged with every table in it.
 *
 * Safety: those two delete nothing. They are longer than any record's key, which is at most 64 KiB and a prefix.
 */
async function rewriteRange(level: OpenedLevel['level'], from: Buffer, to: Buffer): Promise<void> {
  const [first, last] = [from, to].map((key) => Buffer.concat([key, Buffer.alloc(0x10100)])) as [Buffer, Buffer];
  await flush(level);
  await level.batch([first, last].map((key) => ({ type: 'del', key })));
  await level.compactRange(from, last);
}

interface OpenedLevel {
  readonly level: ClassicLevel<Buffer, Buffer>;
  readonly tables: LiveTables;
  readonly links: TableLinks;
}

const noOptions = {};

function readerOf(opened: OpenedLevel, snapshot?: Snapshot): DatabaseReader {
  const { level, tables } = opened;
  const options = snapshot ? { snapshot } : noOptions;
  const chunks = (range: ScanRange) => verified(scanChunks(level, range, snapshot), range, tables);
  return {
    get: (key, onVerify) => {
      const value = lookUp(opened, key, options);
      onVerify?.();
      tables.verifyLookup(key, snapshot ? 'any' : 'newest');
      return value;
    },
    scan: (range) => flatten(chunks(range)),
    scanChunks: chunks,
  };
}

/**
 * Holds records back until their blocks are verified. A verification costs at least one block of each level, so it
 * covers as many records as the caller is expected to take, up to the read-ahead limit.
 */
async function* verified(
  chunks: AsyncIterable<readonly DatabaseRecord[]>,
  range: ScanRange,
  tables: LiveTables,
): AsyncGenerator<readonly DatabaseRecord[]> {
  const { limit = Infinity, reverse = false } = range;
  let { atOnce = Infinity } = range;
  let rest = { from: range.from, to: range.to, reverse };
  let held: (readonly DatabaseRecord[])[] = [];
  let [heldBytes, heldRecords, records] = [0, 0, 0];
  try {
    for await (const chunk of chunks) {
      held.push(chunk);
      for (const [key, value] of chunk) heldBytes += key.length + value.length;
      heldRecords += chunk.length;
      records += chunk.length;
      if (records < limit && heldRecords < atOnce && heldBytes < highWaterMarkBytes) continue;
      const [last] = chunk.at(-1) as DatabaseRecord;
      await tables.verifyScan(reverse ? { ...rest, from: last } : { ...rest, to: last });
      rest = reverse ? { ...rest, to: last } : { ...rest, from: last };
      yield* held;
      if (records >= limit) return;
      [held, heldBytes, heldRecords] = [[], 0, 0];
      // The caller takes more than it expected, for example because it passes expired keys.
      atOnce *= 2;
    }
  } catch (error) {
    if (mayBeCorruption(error)) await tables.verifyScan(rest);
    throw error;
  }
  await tables.verifyScan(rest);
  yield* held;
}

function lookUp({ level, tables }: OpenedLevel, key: Buffer, options: { snapshot?: Snapshot }): Buffer | undefined {
  try {
    return level.getSync(key, options);
  } catch (error) {
    if (mayBeCorruption(error)) tables.verifyLookup(key, 'any');
    throw asCorruption(error);
  }
}

/** A corrupt index that points past the end of its table causes an I/O error. Only verification can tell. */
function mayBeCorruption(error: unknown): boolean {
  // The I/O errors of `getSync` have no code.
  return error instanceof Error && error.message.startsWith('IO error:');
}

function openSnapshot(opened: OpenedLevel, open: Set<Snapshot>): DatabaseSnapshot {
  const snapshot = opened.level.snapshot();
  open.add(snapshot);
  return {
    ...readerOf(opened, snapshot),
    getUnverified: (key) => lookUp(opened, key, { snapshot }),
    close: () => snapshot.close().finally(() => open.delete(snapshot)),
  };
}

/**
 * A chained batch. Its native code copies each record on `put`, so all records can be encoded in the same buffer. With
 * 64 records of 300 bytes it takes 2 us of JavaScript per record, including encoding, against 7 us for an array of
 * operations.
 */
class LevelBatch implements DatabaseBatch {
  readonly #batch: ReturnType<typeof makeBatch>;
  readonly #sync: boolean;

  constructor(level: ClassicLevel<Buffer, Buffer>, sync: boolean) {
    this.#batch = makeBatch(level);
    this.#sync = sync;
  }

  put(key: Buffer, value: Buffer): void {
    this.#batch.put(key, value);
  }

  delete(key: Buffer): void {
    this.#batch.del(key);
  }

  write(): Promise<void> {
    return this.#batch.write({ sync: this.#sync }).catch((error: unknown) => {
      throw asCorruption(error);
    });
  }
}

function makeBatch(level: ClassicLevel<Buffer, Buffer>) {
  return level.batch();
}
