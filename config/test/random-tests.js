/**
 * Finds the test files of a soak, so that no list of them can become outdated: those whose runs depend on the seed, and
 * those that no other suite runs.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join, sep } from 'node:path';

/** `test/setup.ts` seeds fast-check and `Math.random`, which is also the default generator of the chaos load. */
const drawsFromSeed = /from 'fast-check'|\/seed\.ts'|Math\.random|\/chaos\/load\.ts'/;
const relativeImport = /(?<=from ')\.[^']+/g;

/**
 * @param {string} root
 * @returns {string[]} Paths such as `test/api/ttl.test.ts`.
 */
export function randomTests(root) {
  const folder = join(root, 'test');
  return readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.test.ts'))
    .filter((path) => path.endsWith('.soak.test.ts') || isRandom(join(folder, path), folder))
    .map((path) => `test/${path.replaceAll(sep, '/')}`)
    .toSorted();
}

/**
 * Follows the imports that stay within `folder`.
 *
 * @param {string} test
 * @param {string} folder
 * @returns {boolean}
 */
function isRandom(test, folder) {
  const files = new Set([test]);
  for (const file of files) {
    const text = readFileSync(file, 'utf8');
    if (drawsFromSeed.test(text)) return true;
    for (const specifier of text.match(relativeImport) ?? []) {
      const imported = join(dirname(file), specifier);
      if (imported.startsWith(folder + sep) && existsSync(imported)) files.add(imported);
    }
  }
  return false;
}
