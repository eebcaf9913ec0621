/** A directory that the working tree shares with the newest release. */
import { newestRelease } from '../release/support/builds.js';
import { testNewStoreOf, testSharingWith } from './mixed-versions.ts';

testSharingWith(newestRelease);
testNewStoreOf('current');
