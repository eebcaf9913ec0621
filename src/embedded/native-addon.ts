/** Node.js unloads an addon with the last thread that uses it, but LevelDB's compaction thread never ends. */
import { createRequire } from 'node:module';
import { constants } from 'node:os';

/** RTLD_NODELETE, which `os.constants` lacks. */
const noDeleteFlags: Partial<Record<NodeJS.Platform, number>> = { linux: 0x1000, darwin: 0x80 };

/** Keeps the addon in the process, so that later stores reuse that thread instead of each leaking one. */
export function keepLevelLoaded(): void {
  const noDelete = noDeleteFlags[process.platform];
  const loaded = Object.keys(createRequire(import.meta.url).cache);
  const addon = loaded.find((path) => /classic[-_]level\.(\w+\.)*node$/.test(path));
  if (noDelete === undefined || addon === undefined) return;
  process.dlopen({ exports: {} }, addon, constants.dlopen.RTLD_LAZY | noDelete);
}
