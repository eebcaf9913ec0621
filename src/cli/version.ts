import { existsSync, readFileSync } from 'node:fs';

/** This package's, as its manifest says: that lies one directory above the bundled program, and two above this file's own place. */
export function version(): string {
  const file = ['../package.json', '../../package.json']
    .map((path) => new URL(path, import.meta.url))
    .find((url) => existsSync(url));
  if (file === undefined) throw new Error('package.json is missing: reinstall Flotilla');
  return (JSON.parse(readFileSync(file, 'utf8')) as { readonly version: string }).version;
}
