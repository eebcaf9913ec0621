/** Rolling upgrades from the releases between the oldest and the newest. */
import { describe } from 'vitest';
import { releasesBetweenFrom } from './support/builds.js';
import { testUpgradeFrom } from './support/feature-upgrade.ts';

describe.each(releasesBetweenFrom('ead60f5'))('%s', (commit) => testUpgradeFrom(commit));
