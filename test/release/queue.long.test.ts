/** A queue beside the newest release. */
import { newestRelease } from './support/builds.js';
import { testManagementBeside, testQueueUnderFaults, testReplacementBeside } from './support/mixed-queue.ts';

testQueueUnderFaults([newestRelease]);
testReplacementBeside(newestRelease);
testManagementBeside(newestRelease);
