/** Collections beside the newest release. */
import { newestRelease } from './support/builds.js';
import { testIndexes, testNestedIndexes, testSizeIndexes, useNode, useOld } from './support/mixed-collections.ts';

const applications = useOld(newestRelease, useNode());

testIndexes(applications);
testNestedIndexes(applications);
testSizeIndexes(applications);
