/** The data of the oldest and of the newest release opens intact. `data-between.long.test.ts` has the others. */
import { describe } from 'vitest';
import { newestRelease, releases } from './support/builds.js';
import { testRecordedData } from './support/recorded-data.ts';

describe.each([releases[0]!, newestRelease])('%s', (commit) => testRecordedData(commit));
