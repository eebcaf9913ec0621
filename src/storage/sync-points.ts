/**
 * For power failure tests: records the length of each log file whenever a batch of its database becomes durable.
 *
 * A power failure may lose any data written since the last fsync. A test simulates the worst case: it kills the
 * process, truncates each log file to its recorded length (or to 0 if it has none), and restarts the node. Each
 * database has one batch in flight, so a file's content when a batch completes is exactly what was synced. Preallocated
 * space is not counted. With `storage.sync` off, only the lengths at open are recorded, so the truncation loses every
 * acknowledged write.
 *
 * Tables and manifests need no truncation, because LevelDB syncs them before it relies on them. A separate test traces
 * system calls to show that `sync` reaches fdatasync.
 */
import fs from 'node:fs';
import path from 'node:path';
import { endOfFragments } from './leveldb/level-format.ts';
import { endOfFrames } from './wal/frames.ts';
import { parseSegmentName } from './wal/segment.ts';
import { giveToOwner } from './directory/ownership.ts';

/** Lengths in bytes by file name, within the database's directory. */
export type SyncPoints = Readonly<Record<string, number>>;

export const syncPointsFile = (databaseDirectory: string): string => `${databaseDirectory}.syncpoints`;

/** Replaces the file atomically, so a killed process leaves either the old or the new content. */
export function recordSyncPoints(databaseDirectory: string): void {
  const points: Record<string, number> = {};
  for (const name of fs.readdirSync(databaseDirectory)) {
    if (isAppendedTo(name)) points[name] = writtenBytes(path.join(databaseDirectory, name));
  }
  const file = syncPointsFile(databaseDirectory);
  fs.writeFileSync(`${file}.new`, JSON.stringify(points));
  giveToOwner(`${file}.new`);
  fs.renameSync(`${file}.new`, file);
}

/** A write-ahead log segment or a LevelDB log file. */
export function isAppendedTo(name: string): boolean {
  return name.endsWith('.log') || name.endsWith('.wal');
}

function writtenBytes(file: string): number {
  const segment = parseSegmentName(path.basename(file));
  try {
    const bytes = fs.readFileSync(file);
    return segment === undefined ? endOfFragments(bytes) : endOfFrames(bytes, segment.salt);
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return 0;
    throw error;
  }
}
