/** Loads built modules from this checkout or from another one, so that a benchmark can compare two versions. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';

const ownCheckout = fileURLToPath(new URL('../..', import.meta.url));

/** Where the builds up to 0.8 have these folders. */
const formerFolders = { chaos: 'testing/chaos', libraries: 'client' };

/** The URL of a compiled module. `path` is relative to today's `dist/`. */
export function builtUrl(path, checkout = ownCheckout) {
  const [folder, ...rest] = path.split('/');
  const found = existsSync(join(checkout, 'dist', folder)) ? folder : (formerFolders[folder] ?? folder);
  return pathToFileURL(join(checkout, 'dist', found, ...rest)).href;
}

export function importBuilt(path, checkout) {
  return import(builtUrl(path, checkout));
}
