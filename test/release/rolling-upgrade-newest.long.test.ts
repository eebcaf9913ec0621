/** `rolling-upgrade.long.test.ts` starts from the oldest release, and `npm run test:soak` from the others. */
import { newestRelease } from './support/builds.js';
import { testUpgradeFrom } from './support/feature-upgrade.ts';

testUpgradeFrom(newestRelease);
