/** Everything that a program written against a release can use is still there. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { workingTree } from './support/builds.js';
import { surfaces } from './support/surface.js';

test.each(Object.entries(surfaces))('nothing released is missing: %s', async (name, describe) => {
  const current = new Set(await describe(workingTree));
  // The first recording has no list of defaults.
  for (const commit of name === 'defaults' ? ['ead60f5'] : ['d795091', 'ead60f5']) {
    const released = readFileSync(new URL(`${commit}/${name}.txt`, import.meta.url), 'utf8')
      .trimEnd()
      .split('\n');
    expect(released.length).toBeGreaterThan(20);
    expect(
      released.filter((fact) => !current.has(fact)),
      commit,
    ).toEqual([]);
  }
});
