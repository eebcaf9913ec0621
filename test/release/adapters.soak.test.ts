/** The adapters beside the earlier releases. */
import { describe } from 'vitest';
import { releasesBetweenFrom } from './support/builds.js';
import { testAdaptersBeside } from './support/mixed-adapters.ts';

describe.each(releasesBetweenFrom('996b77d4'))('%s', (commit) => testAdaptersBeside(commit));
