/** Rolling upgrades from the releases between the oldest and the newest. */
import { describe } from 'vitest';
import { releases } from './support/builds.js';
import { testUpgradeFrom } from './support/feature-upgrade.ts';

describe.each(releases.slice(1, -1))('%s', (commit) => testUpgradeFrom(commit));
