/** The working tree finishes, cancels or abandons the splits during which a release was killed. */
import { describe } from 'vitest';
import { releasesFrom } from './support/builds.js';
import { splitSuites } from './support/recorded-splits.ts';

describe.each(releasesFrom('11f499e6'))('%s', (commit) => {
  const suites = splitSuites(commit);
  describe('an upgrade', suites.upgrade);

  // These two cover the step to level 6, which can end a split that began without it.
  if (commit === '11f499e6') {
    describe('a cancel', suites.cancel);
    describe('an upgrade on disks that are below their reserve', suites.upgradeOnFullDisks);
  }
});
