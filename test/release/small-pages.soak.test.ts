import { test } from 'vitest';
import { listLevelKeys } from './support/small-pages.js';
import { useRelease } from './support/upgrade.ts';

const release = useRelease('2c9f3268');

test('Level of 2c9f3268 lists its keys from a node with a low limit for pages', () => listLevelKeys(release));
