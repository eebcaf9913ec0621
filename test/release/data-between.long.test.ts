/** The data of the releases between the oldest and the newest opens intact. `data.long.test.ts` has those two. */
import { describe } from 'vitest';
import { releases } from './support/builds.js';
import { testRecordedData } from './support/recorded-data.ts';

describe.each(releases.slice(1, -1))('%s', (commit) => testRecordedData(commit));
