import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

export function version(): string {
  return (JSON.parse(readFileSync(join(packageRoot(), 'package.json'), 'utf8')) as { readonly version: string })
    .version;
}

/** The directory of package.json: one level above the bundled program, and two above this file. */
export function packageRoot(): string {
  const root = ['..', '../..']
    .map((path) => fileURLToPath(new URL(path, import.meta.url)))
    .find((directory) => existsSync(join(directory, 'package.json')));
  if (root === undefined) throw new Error('package.json is missing: reinstall Flotilla');
  return root;
}
