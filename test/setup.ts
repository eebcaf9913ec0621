/** Runs before each test file, and makes fast-check and `Math.random` follow the seed. */
import { basename } from 'node:path';
import fc from 'fast-check';
import { beforeEach, expect } from 'vitest';
import { seed, seededRandom } from './seed.ts';

fc.configureGlobal({ seed });

let random = seededRandom(basename(expect.getState().testPath ?? ''));
Math.random = () => random.next();

// A test draws the same numbers whether it runs alone or after others.
beforeEach(({ task }) => {
  random = seededRandom(task.fullName);
});
