/** Loads built modules from this checkout or from another one, so that a benchmark can compare two versions. */
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';

const ownCheckout = fileURLToPath(new URL('../..', import.meta.url));

/** `path` is relative to `dist/`. */
export function importBuilt(path, checkout = ownCheckout) {
  return import(pathToFileURL(join(checkout, 'dist', path)).href);
}
