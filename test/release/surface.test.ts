/** Everything that a program written against the release can use is still there. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { workingTree } from './support/builds.js';
import { surfaces } from './support/surface.js';

test.each(Object.entries(surfaces))('nothing released is missing: %s', async (name, describe) => {
  const released = readFileSync(new URL(`d795091/${name}.txt`, import.meta.url), 'utf8')
    .trimEnd()
    .split('\n');
  const current = new Set(await describe(workingTree));
  expect(released.length).toBeGreaterThan(20);
  expect(released.filter((fact) => !current.has(fact))).toEqual([]);
});
