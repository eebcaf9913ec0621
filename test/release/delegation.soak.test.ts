/** Delegated calls beside the earlier releases. The leaders of 2c9f3268 do not accept them. */
import { describe } from 'vitest';
import { releasesBetweenFrom } from './support/builds.js';
import { testDelegationBeside } from './support/mixed-delegation.ts';

describe.each(releasesBetweenFrom('2c9f3268'))('%s', (commit) => testDelegationBeside(commit));
