/** Reads the measured modules. */
import { readdirSync, readFileSync } from 'node:fs';
import { join, sep } from 'node:path';
import { measuredFolders } from './coverage.ts';
import { ModuleCoverage } from './module-coverage.ts';
import { outlineOf } from './outline.ts';

/**
 * Returns every module of the measured folders, with nothing executed yet. Call it before the runs, so that a later
 * edit does not shift the lines. `root` is the directory of package.json.
 */
export function readMeasuredModules(root: string): ModuleCoverage[] {
  return measuredFolders
    .flatMap((folder) => modulesIn(root, folder))
    .map((file) => {
      const path = join(root, 'src', `${file}.ts`);
      return new ModuleCoverage(file, outlineOf(path, readFileSync(path, 'utf8')));
    });
}

function modulesIn(root: string, folder: string): string[] {
  return readdirSync(join(root, 'src', folder), { recursive: true, encoding: 'utf8' })
    .filter((path) => /(?<!\.d)\.ts$/.test(path))
    .map((path) => `${folder}/${path.replaceAll(sep, '/').slice(0, -'.ts'.length)}`)
    .sort();
}
