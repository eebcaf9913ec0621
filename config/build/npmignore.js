/**
 * The compiler writes a module and a declaration file for every source. An installed package needs only some of them,
 * because the command and the embedded node run from bundles, and most types are internal.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, posix, sep } from 'node:path';

/** The launcher computes this path. */
const program = 'dist/flotilla.js';
/** A quoted file name, as in an import, `new URL('worker.js', import.meta.url)` or `register('./hooks.js')`. */
const quotedPath = /(?<=['"])[\w./-]+\.[jt]s(?=['"])/g;

/**
 * Lists the modules and declarations that neither the command nor an export reaches in `.npmignore` files, which
 * override `files` in package.json. Each folder has its own, because npm tries every rule of a folder on every file
 * below it: with a single list, packing took half a minute.
 *
 * @param {string} directory the compiled and bundled program, which is packed as `dist/`
 */
export function writeNpmignores(directory) {
  const onDisk = (path) => join(directory, posix.relative('dist', path));
  const files = readdirSync(directory, { recursive: true })
    .filter((name) => /\.(js|d\.ts)$/.test(name))
    .map((name) => `dist/${name.replaceAll(sep, '/')}`);

  const unreached = new Set(files);
  const pending = [program, ...exportedFiles()];
  for (const file of pending) {
    if (unreached.delete(file)) pending.push(...referencedFiles(file, readFileSync(onDisk(file), 'utf8')));
  }

  const rules = new Map(files.map((file) => [posix.dirname(file), []]));
  for (const file of unreached) rules.get(posix.dirname(file)).push(`/${posix.basename(file)}\n`);
  for (const [folder, lines] of rules) writeFileSync(onDisk(`${folder}/.npmignore`), lines.join(''));
}

function exportedFiles() {
  const { exports } = JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8'));
  const targets = Object.values(exports).flatMap((target) => (typeof target === 'string' ? [] : Object.values(target)));
  return targets.map((target) => posix.normalize(target));
}

/** A match that loads nothing is harmless: at worst, it keeps a file. */
function referencedFiles(file, text) {
  const paths = (text.match(quotedPath) ?? []).map((path) => posix.join(posix.dirname(file), path));
  return file.endsWith('.d.ts') ? paths.map((path) => path.replace(/\.[jt]s$/, '.d.ts')) : paths;
}
