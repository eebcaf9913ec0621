/** Watches beside the earlier releases. 2c9f3268 polls without ranges. */
import { describe } from 'vitest';
import { releasesBetweenFrom } from './support/builds.js';
import { testWatchesBeside } from './support/mixed-watches.ts';

describe.each(releasesBetweenFrom('2c9f3268'))('%s', (commit) => testWatchesBeside(commit));
