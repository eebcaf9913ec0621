/** Node.js unloads an addon with the last thread that uses it, but LevelDB's compaction thread never ends. */
import { createRequire } from 'node:module';
import { constants } from 'node:os';
import { isWindows, noDeleteFlag } from '../base/platform.ts';

/** Keeps the addon in the process, so that later stores reuse that thread instead of each leaking one. */
export function keepLevelLoaded(): void {
  const loaded = Object.keys(createRequire(import.meta.url).cache);
  const addon = loaded.find((path) => /classic[-_]level\.(\w+\.)*node$/.test(path));
  if (noDeleteFlag === undefined || addon === undefined) return;
  process.dlopen({ exports: {} }, addon, constants.dlopen.RTLD_LAZY | noDeleteFlag);
}

/** Windows has no such flag, so there the thread that starts a node's thread uses the addon too. */
export function keepLevelLoadedInParent(): void {
  try {
    if (isWindows) createRequire(import.meta.url)('classic-level');
  } catch {
    // The node's thread fails in the same way, and reports it.
  }
}
