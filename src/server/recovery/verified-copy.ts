/** Copies a quarantined directory and verifies the copy. The original is only read, since opening would change it. */
import fs from 'node:fs';
import path from 'node:path';
import { defaults } from '../../config/config.ts';
import { StorageCorruption } from '../../storage/corruption.ts';
import { syncDirectory } from '../../base/sync-directory.ts';
import { prepareDirectory } from '../../storage/directory/data-directory.ts';
import { openIdentity, type Owner } from '../../storage/directory/identity.ts';
import { anchorName, databaseFiles, dataEntries, expectDatabases } from '../../storage/directory/layout.ts';
import { openLevelStorage } from '../../storage/level-storage.ts';
import { openQuarantineStore } from '../../storage/directory/quarantine-store.ts';
import { maybeRewriteCurrent, resetState } from '../../storage/state/state-repair.ts';

export type Repair = 'none' | 'current_rewritten' | 'state_reset';

export interface CopyOptions {
  readonly from: string;
  /** Replaced if it exists. */
  readonly to: string;
  readonly owner: Owner;
}

/**
 * Rejects with a StorageCorruption unless the copy passes every start-up check, with all tables read in full.
 *
 * Safety: the Raft log, which holds all votes and acknowledged entries, is never repaired. The state is derived from
 * it, and the checks accept a state only if the log continues from its applied index. An empty state therefore passes
 * only while every log still begins with its first entry.
 */
export async function makeVerifiedCopy(options: CopyOptions): Promise<Repair> {
  const state = path.join(options.to, 'state');
  copyData(options, []);
  try {
    const repair = maybeRewriteCurrent(state) ? 'current_rewritten' : 'none';
    await verify(options);
    return repair;
  } catch (corruption) {
    if (!(corruption instanceof StorageCorruption)) throw corruption;
    copyData(options, ['state']);
    await resetState(state);
    await verify(options).catch((error: unknown) => {
      throw error instanceof StorageCorruption ? corruption : error;
    });
    return 'state_reset';
  }
}

function copyData({ from, to }: CopyOptions, omitted: readonly string[]): void {
  fs.rmSync(to, { recursive: true, force: true });
  prepareDirectory(to);
  // These two describe the original files, not the data.
  const skipped = [anchorName, 'boot.json', ...omitted];
  for (const name of dataEntries(from)) {
    if (!skipped.includes(name)) copyDurably(path.join(from, name), path.join(to, name));
  }
}

/** Follows symbolic links and keeps hard links. The caller syncs the directory that holds `to`. */
export function copyDurably(from: string, to: string, copies = new Map<bigint, string>()): void {
  const stats = fs.statSync(from, { bigint: true });
  if (stats.isDirectory()) {
    prepareDirectory(to);
    // LOCK holds no data, and may belong to another user.
    for (const name of databaseFiles(from))
      if (name !== 'LOCK') copyDurably(path.join(from, name), path.join(to, name), copies);
    return syncDirectory(to);
  }
  const copy = copies.get(stats.ino);
  if (copy !== undefined) return fs.linkSync(copy, to);
  if (stats.nlink > 1) copies.set(stats.ino, to);
  fs.copyFileSync(from, to, fs.constants.COPYFILE_FICLONE);
  fs.chmodSync(to, 0o600);
  const file = fs.openSync(to, 'r+');
  try {
    fs.fsyncSync(file);
  } finally {
    fs.closeSync(file);
  }
}

async function verify({ to: directory, owner: { nodeId, clusterName } }: CopyOptions): Promise<void> {
  const identity = await openIdentity({ directory, nodeId, clusterName });
  try {
    expectDatabases(directory);
    identity.map();
    openQuarantineStore(directory);
    const failures: unknown[] = [];
    const { startCount } = identity.identity();
    const onFailure = (error: unknown): void => void failures.push(error);
    const storage = await openLevelStorage({ directory, config: defaults.storage, startCount, onFailure });
    await storage.close();
    if (failures.length > 0) throw failures[0];
    identity.markStopped();
  } finally {
    await identity.close();
  }
}
