/** How a scrub is divided. */
import { expect, test } from 'vitest';
import { firstPosition, sliceAt } from '../../../src/cluster/scrub/slices.ts';
import { defaults } from '../../../src/config/config.ts';
import { machineState } from '../../storage/building.ts';

const MiB = 1024 * 1024;
const positionFor = (bytes: number) => firstPosition({ ...machineState(1), keys: 1000, bytes });

test('a small partition is read in one round, and a large one a minute at a time', () => {
  expect(sliceAt(positionFor(50 * MiB), defaults.scrub, 0)).toBeUndefined();
  expect(sliceAt(positionFor(8192 * MiB), defaults.scrub, 0)?.bytesMax).toBe(120 * MiB);
});

test('slices shrink after failures, but not without bound', () => {
  const sizes = [1, 2, 100].map((failures) => sliceAt(positionFor(8192 * MiB), defaults.scrub, failures)?.bytesMax);
  expect(sizes).toEqual([60 * MiB, 30 * MiB, 7.5 * MiB]);
});

test('a partition that has outgrown its scrub is read to its end', () => {
  const from = Buffer.from('m');
  expect(sliceAt({ from, bytesLeft: 0 }, defaults.scrub, 0)).toEqual({ from, bytesMax: Number.MAX_SAFE_INTEGER });
});
