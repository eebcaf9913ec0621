import { existsSync, readFileSync } from 'node:fs';
import { dirname, join, sep } from 'node:path';

const relativeImport = /(?<=from '|import\(')\.[^']+/g;

/**
 * Returns the text of a test file, and of the support files that it imports, directly or not.
 *
 * @param {string} root
 * @param {string} test A path such as `test/api/ttl.test.ts`.
 * @returns {string[]}
 */
export function testSources(root, test) {
  const isSupport = (path) =>
    path.startsWith(join(root, 'test', sep)) && !path.startsWith(join(root, 'test/tools', sep));
  const files = new Set([join(root, test)]);
  const texts = [];
  for (const file of files) {
    texts.push(readFileSync(file, 'utf8'));
    for (const specifier of texts.at(-1).match(relativeImport) ?? []) {
      const imported = join(dirname(file), specifier);
      if (isSupport(imported) && existsSync(imported)) files.add(imported);
    }
  }
  return texts;
}
