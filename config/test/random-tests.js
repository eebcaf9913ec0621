/**
 * Finds the test files of a soak, so that no list of them can become outdated: those whose runs depend on the seed, and
 * those that no other suite runs.
 */
import { readdirSync } from 'node:fs';
import { join, sep } from 'node:path';
import { testSources } from './test-sources.js';

/** `test/setup.ts` seeds fast-check and `Math.random`, which is also the default generator of the chaos load. */
const drawsFromSeed = /from 'fast-check'|\/seed\.ts'|Math\.random|\/chaos\/(load|run)\.ts'/;

/**
 * @param {string} root
 * @returns {string[]} Paths such as `test/api/ttl.test.ts`.
 */
export function randomTests(root) {
  const isRandom = (file) => testSources(root, file).some((text) => drawsFromSeed.test(text));
  return readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.test.ts'))
    .map((path) => `test/${path.replaceAll(sep, '/')}`)
    .filter((file) => file.endsWith('.soak.test.ts') || isRandom(file))
    .toSorted();
}
