/** An open LevelDB with more tables than a process maps. */
import fs from 'node:fs';
import { afterAllKeys } from '../../src/storage/format/keys.ts';
import { openLevelDatabase, type LevelDatabase } from '../../src/storage/leveldb/level-database.ts';
import { liveTables } from '../../src/storage/leveldb/manifest.ts';
import { tableDescriptors } from '../../src/storage/leveldb/table-descriptors.ts';
import { testConfig } from './config.ts';
import { temporaryDirectory } from './directories.ts';

export interface ManyTables {
  readonly directory: string;
  readonly database: LevelDatabase;
  readonly files: readonly string[];
  /** The only key of the newest table. */
  readonly lastKey: string;
  close(): Promise<void>;
}

const tables = 1020;

export async function openManyTables(): Promise<ManyTables> {
  const directory = fs.realpathSync(temporaryDirectory());
  const database = await openLevelDatabase({
    directory,
    config: { ...testConfig, sync: false },
    mayCreate: true,
    // Verification holds no descriptors, so that all of them are LevelDB's.
    descriptors: { ...tableDescriptors(1, 8192), heldMax: 0 },
    after: () => () => undefined,
    onFailure: () => undefined,
  });
  const keyOf = (number: number): string => `key ${String(number).padStart(4, '0')}`;
  for (let number = 1; number <= tables; number += 1) {
    const batch = database.batch();
    batch.put(Buffer.from(keyOf(number)), Buffer.from('value'));
    await batch.write();
    // Flushes the memtable, and LevelDB opens the new table. It overlaps no other, so it is never compacted.
    await database.compactRange(afterAllKeys, afterAllKeys);
  }
  const close = async (): Promise<void> => {
    await database.close();
    fs.rmSync(directory, { recursive: true });
  };
  const files = liveTables(directory).map(({ file }) => file);
  if (files.length !== tables) throw new Error(`${files.length} tables were written instead of ${tables}`);
  return { directory, database, files, lastKey: keyOf(tables), close };
}

/** The files that this process holds descriptors on. Linux only. */
export function openFiles(): string[] {
  return fs.readdirSync('/proc/self/fd').flatMap((descriptor) => {
    try {
      return fs.readlinkSync(`/proc/self/fd/${descriptor}`);
    } catch {
      return [];
    }
  });
}
