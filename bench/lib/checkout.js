/** Loads built modules from this checkout or from another one, so that a benchmark can compare two versions. */
import { existsSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';

export const ownCheckout = fileURLToPath(new URL('../..', import.meta.url));

/** The URL of a compiled module. `path` is relative to `dist/`. */
export function builtUrl(path, checkout = ownCheckout) {
  return pathToFileURL(join(checkout, 'dist', path)).href;
}

export function manifestOf(checkout = ownCheckout) {
  return JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8'));
}

/** The URL of the file that an application gets for a key of the package's `exports`, such as `.` or `./queue`. */
export function entryUrl(subpath, checkout = ownCheckout) {
  return pathToFileURL(join(checkout, manifestOf(checkout).exports[subpath].default)).href;
}

export function importEntry(subpath, checkout) {
  return import(entryUrl(subpath, checkout));
}

/** Parses `--baseline`. Returns the absolute path of that checkout, or undefined without the flag. */
export function baselineOf({ baseline }) {
  if (baseline === '') return undefined;
  if (existsSync(join(baseline, 'dist')) && existsSync(join(baseline, 'package.json'))) return resolve(baseline);
  throw new Error(`--baseline takes a checkout that is built, and ${baseline} is not one`);
}
