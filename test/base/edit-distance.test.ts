import { expect, test } from 'vitest';
import { editDistance } from '../../src/base/edit-distance.ts';

test.each([
  ['', 'ttl', 3, 3],
  ['ttl', 'ttl', 0, 0],
  ['kitten', 'sitting', 3, 3],
  ['limit', 'limti', 2, 1],
  ['ca', 'abc', 3, 3],
])('the distance between "%s" and "%s" is %i, or %i with swaps', (from, to, plain, withSwaps) => {
  expect(editDistance(from, to)).toBe(plain);
  expect(editDistance(from, to, { swaps: true })).toBe(withSwaps);
});
