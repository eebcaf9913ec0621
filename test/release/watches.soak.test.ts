/** Watches beside a release that polls without ranges. */
import { testWatchesBeside } from './support/mixed-watches.ts';

testWatchesBeside('2c9f3268');
