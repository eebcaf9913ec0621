/** Refuses a path at which an application would lose its data, or not find it again. */
import fs from 'node:fs';
import { isAbsolute, join, resolve, sep } from 'node:path';
import { splitAtMissing, suspectNames, type SuspectName } from '../config/mistaken-paths.ts';
import { invalidArgument } from '../client/flotilla-error.ts';
import { buildFolderAround } from './build-folders.ts';

const suspectFolders: readonly SuspectName[] = [
  ...suspectNames,
  [/^:memory:$/, 'but a temporary store comes from open() without arguments'],
  [/^file:$/, 'but a file URL must be passed as a URL object'],
  [/^https?:$/, 'but the address of a server belongs in connect()'],
];

/** Throws a FlotillaError (`invalid_argument`). The absolute path of an existing folder may have any name. */
export function checkNames(path: string): void {
  const directory = resolve(path);
  const names = isAbsolute(path) ? splitAtMissing(directory).missing : path.split(sep === '/' ? sep : /[/\\]/);
  for (const name of names) {
    const [, cause] = suspectFolders.find(([pattern]) => pattern.test(name)) ?? [];
    if (cause === undefined) continue;
    const remedy = hasStore(directory)
      ? `A store already exists there. Move it to the intended path, or keep it with open(${JSON.stringify(directory)}).`
      : 'Correct the path. If the name is intended, create the directory and pass its absolute path.';
    throw invalidArgument(
      `The directory ${JSON.stringify(path)} contains ${JSON.stringify(name)}, ${cause}. ${remedy}`,
    );
  }
}

/**
 * Throws a FlotillaError (`invalid_argument`) if a new store would be created in a build folder by accident. An absolute
 * path is deliberate, unless the program runs in that folder: then it probably comes from `__dirname` or `process.cwd()`.
 */
export function checkOutsideBuild(path: string): void {
  if (hasStore(path)) return;
  const directory = realPathOf(path);
  const folder = buildFolderAround(directory);
  if (folder === undefined || (isAbsolute(path) && !runsIn(folder))) return;
  throw invalidArgument(
    `The store would be created in ${JSON.stringify(directory)}, but the next build or install may delete ` +
      `${JSON.stringify(folder)}. Pass an absolute path outside that folder, or { temporary: true } if the data may be lost.`,
  );
}

function hasStore(directory: string): boolean {
  return fs.existsSync(join(directory, 'identity.json'));
}

function runsIn(folder: string): boolean {
  const [, script = '.'] = process.argv;
  return ['.', script].some((path) => (realPathOf(path) + sep).startsWith(folder + sep));
}

/** Resolves the symbolic links of a path whose end need not exist. */
function realPathOf(path: string): string {
  const { existing, missing } = splitAtMissing(resolve(path));
  try {
    return join(fs.realpathSync(existing), ...missing);
  } catch {
    // The node reports a directory that it cannot use, such as one on a missing drive.
    return resolve(path);
  }
}
