/** The program of `unused-branch.long.test.ts`, on the release for which it was written. */
import { test } from 'vitest';
import { skipLargeBranches } from './support/unused-branch.js';
import { useRelease } from './support/upgrade.ts';

const release = useRelease('bb443d0b');

test('a transaction with a range commits, although its other branch would read too much', () =>
  skipLargeBranches(release));
