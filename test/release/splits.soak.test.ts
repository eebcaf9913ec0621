/** This file cannot run beside `splits.long.test.ts`, because the recording fixes the ports. */
import { describe } from 'vitest';
import { newestRelease } from './support/builds.js';
import { splitSuites } from './support/recorded-splits.ts';

describe('a rollback to the newest release', splitSuites(newestRelease).rollback);
