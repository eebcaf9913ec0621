import { test } from 'vitest';
import { workingTree } from './support/builds.js';
import { skipLargeBranches } from './support/unused-branch.js';

test('a transaction with a range commits, although its other branch would read too much', () =>
  skipLargeBranches(workingTree));
