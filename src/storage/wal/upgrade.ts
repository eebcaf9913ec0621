/**
 * Converts a format 2 log, which is a LevelDB, to a write-ahead log. The records are copied to `log.new`, which then
 * replaces `log` in two renames. After a crash between the renames, the next start performs the second one. After an
 * earlier crash it starts over.
 */
import fs from 'node:fs';
import path from 'node:path';
import type { StorageConfig } from '../../config/config.ts';
import type { Clock } from '../../base/clock.ts';
import { syncDirectory } from '../../base/sync-directory.ts';
import { openLevelDatabase } from '../leveldb/level-database.ts';
import { checkTables } from '../leveldb/table-check.ts';
import { openWriteAheadLog } from './write-ahead-log.ts';

export interface UpgradeOptions {
  /** The log's directory. */
  readonly directory: string;
  readonly config: StorageConfig;
  readonly after: Clock['after'];
  readonly onFailure: (error: unknown) => void;
}

const batchBytes = 1024 * 1024;

/** Rejects with a StorageCorruption, and keeps the old log, if that log is corrupt. */
export async function maybeUpgradeLog(options: UpgradeOptions): Promise<void> {
  const { directory } = options;
  const [written, replaced] = [`${directory}.new`, `${directory}.old`];
  if (!fs.existsSync(directory) && fs.existsSync(replaced)) rename(written, directory);
  if (fs.existsSync(path.join(directory, 'CURRENT'))) {
    fs.rmSync(written, { recursive: true, force: true });
    await copyRecords(options, written);
    rename(directory, replaced);
    rename(written, directory);
  }
  fs.rmSync(replaced, { recursive: true, force: true });
}

function rename(from: string, to: string): void {
  fs.renameSync(from, to);
  syncDirectory(path.dirname(to));
}

async function copyRecords(options: UpgradeOptions, written: string): Promise<void> {
  const { directory, config } = options;
  await checkTables(directory);
  const level = await openLevelDatabase({ ...options, mayCreate: false });
  try {
    const log = await openWriteAheadLog({ directory: written, config, mayCreate: true });
    try {
      let [batch, bytes] = [log.batch(), 0];
      for await (const [key, value] of level.scan({ from: Buffer.alloc(0), to: Buffer.alloc(64, 0xff) })) {
        batch.put(key, value);
        bytes += key.length + value.length;
        if (bytes < batchBytes) continue;
        await batch.write();
        [batch, bytes] = [log.batch(), 0];
      }
      await batch.write();
    } finally {
      await log.close();
    }
  } finally {
    await level.close();
  }
}
