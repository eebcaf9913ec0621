/** Delegated calls beside the newest release. */
import { newestRelease } from './support/builds.js';
import { testDelegationBeside } from './support/mixed-delegation.ts';

testDelegationBeside(newestRelease);
