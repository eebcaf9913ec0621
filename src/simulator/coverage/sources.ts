/** Reads the measured modules of a checkout. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join, sep } from 'node:path';
import { measuredFolders } from './coverage.ts';
import { ModuleCoverage, CoverageUnavailableError } from './module-coverage.ts';

/**
 * Returns every module of the measured folders, with nothing executed yet. Call it before the runs, so that a missing
 * tool is reported at once, and a later edit does not shift the lines. `root` is the directory of package.json.
 */
export async function readMeasuredModules(root: string): Promise<ModuleCoverage[]> {
  if (!measuredFolders.every((folder) => existsSync(join(root, 'src', folder)))) {
    throw new CoverageUnavailableError('an installed package has no sources; run the command in a git checkout');
  }
  if (!process.features.inspector) {
    throw new CoverageUnavailableError('this build of Node.js has no inspector; use an official build');
  }
  const { outlineOf } = await import('./outline.ts').catch((cause: unknown) => {
    throw new CoverageUnavailableError('the package typescript does not load; run "npm ci"', { cause });
  });
  const read = (path: string): ReturnType<typeof outlineOf> => {
    if (!existsSync(path)) throw new CoverageUnavailableError(`${path} is missing; run "npm run build"`);
    return outlineOf(path, readFileSync(path, 'utf8'));
  };
  return measuredFolders
    .flatMap((folder) => modulesIn(root, folder))
    .map((file) => {
      const source = read(join(root, 'src', `${file}.ts`));
      return new ModuleCoverage(file, { source, compiled: read(join(root, 'dist', `${file}.js`)) });
    });
}

function modulesIn(root: string, folder: string): string[] {
  return readdirSync(join(root, 'src', folder), { recursive: true, encoding: 'utf8' })
    .filter((path) => /(?<!\.d)\.ts$/.test(path))
    .map((path) => `${folder}/${path.replaceAll(sep, '/').slice(0, -'.ts'.length)}`)
    .sort();
}
