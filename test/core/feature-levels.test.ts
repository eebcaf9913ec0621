/** A released node that supports a level knows only the features that the level had then. */
import { expect, test } from 'vitest';
import { featureLevels, supportedLevel } from '../../src/core/feature-levels.ts';

/** Add a level when it is released. Never change one. */
const closedLevels = {
  1: [],
  2: [
    'auth',
    'crossPartition',
    'increment',
    'keepTtl',
    'leases',
    'locks',
    'replicas',
    'restore',
    'sessions',
    'taggedWatch',
    'touch',
  ],
  3: [
    'backupRole',
    'certificateRevocation',
    'keepLease',
    'lockFreeReads',
    'rangeComparisons',
    'revocationList',
    'roleRate',
    'tokenRotation',
    'twoRoundCommit',
  ],
  4: ['incrementKeepLease'],
  5: ['splits'],
  6: ['limitFactor', 'splitCancel'],
};

test.each(Object.entries(closedLevels))(
  'level %s is closed, and has exactly its released features',
  (closed, released) => {
    const features = Object.entries(featureLevels).filter(([, level]) => level === Number(closed));
    expect(features.map(([name]) => name).toSorted()).toEqual(released);
  },
);

test('the supported level is that of the newest feature', () => {
  expect(supportedLevel).toBe(Math.max(...Object.values(featureLevels)));
});
