/** The adapters beside the newest release. */
import { newestRelease } from './support/builds.js';
import { testAdaptersBeside } from './support/mixed-adapters.ts';

testAdaptersBeside(newestRelease);
