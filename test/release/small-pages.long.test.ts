import { test } from 'vitest';
import { workingTree } from './support/builds.js';
import { listLevelKeys } from './support/small-pages.js';

test('Level lists its keys from a node with a low limit for pages', () => listLevelKeys(workingTree));
