import fs from 'node:fs';
import path from 'node:path';
import { databaseNames } from '../../src/storage/database.ts';
import { isAppendedTo, syncPointsFile, type SyncPoints } from '../../src/storage/sync-points.ts';

/** Simulates a power failure on a stopped node's files. Returns the bytes removed. */
export function cutToSyncPoints(directory: string): number {
  return databaseNames.reduce((cut, name) => cut + cutDatabase(path.join(directory, name)), 0);
}

function cutDatabase(databaseDirectory: string): number {
  const points = JSON.parse(fs.readFileSync(syncPointsFile(databaseDirectory), 'utf8')) as SyncPoints;
  let cut = 0;
  for (const name of fs.readdirSync(databaseDirectory)) {
    if (!isAppendedTo(name)) continue;
    const file = path.join(databaseDirectory, name);
    const synced = Math.min(points[name] ?? 0, fileBytes(file));
    cut += fileBytes(file) - synced;
    fs.truncateSync(file, synced);
  }
  return cut;
}

/** LevelDB may delete an old log file at any time. */
function fileBytes(file: string): number {
  return fs.statSync(file, { throwIfNoEntry: false })?.size ?? 0;
}
