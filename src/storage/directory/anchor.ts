/**
 * An empty file that tells a data directory from its copies. A copy of the file has another inode number or creation
 * time; a rename, a change of owner and a reboot keep both. Block-level snapshots keep them too and go undetected.
 */
import fs from 'node:fs';
import path from 'node:path';
import { anchorName } from './layout.ts';
import { giveToOwner } from './ownership.ts';

/** Undefined if the directory has no anchor. */
export function readAnchor(directory: string): string | undefined {
  const stats = fs.statSync(path.join(directory, anchorName), { bigint: true, throwIfNoEntry: false });
  return stats && `${stats.ino}:${stats.birthtimeNs}`;
}

/** Creates the anchor if it is missing. Losing it only turns off detection for one start, so it is not synced. */
export function ensureAnchor(directory: string): string | undefined {
  const anchor = path.join(directory, anchorName);
  if (readAnchor(directory) === undefined) fs.writeFileSync(anchor, '', { mode: 0o600 });
  giveToOwner(anchor);
  return readAnchor(directory);
}
