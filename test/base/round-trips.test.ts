import { expect, it } from 'vitest';
import { nearest, RoundTrip } from '../../src/base/round-trips.ts';

it('ignores a few slow samples, and follows a route that has become longer', () => {
  const roundTrip = new RoundTrip();
  expect(roundTrip.ms).toBeUndefined();
  for (const ms of [40, 2, 900, 35]) roundTrip.add(ms);
  expect(roundTrip.ms).toBe(2);
  for (let sample = 0; sample < 16; sample += 1) roundTrip.add(80);
  expect(roundTrip.ms).toBe(80);
});

it('keeps the order of candidates that are about equally near, or not measured yet', () => {
  expect(nearest([80, 2.5, undefined, 0.2, 9], (ms) => ms)).toEqual([2.5, undefined, 0.2]);
  expect(nearest([undefined, undefined], (ms) => ms)).toHaveLength(2);
});
