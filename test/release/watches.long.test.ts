/** Watches beside the newest release. */
import { newestRelease } from './support/builds.js';
import { testWatchesBeside } from './support/mixed-watches.ts';

testWatchesBeside(newestRelease);
