import { expect, test } from 'vitest';
import { tableDescriptors } from '../../../src/storage/leveldb/table-descriptors.ts';

test.each([128, 1024, 8192, 20_000, 65_536, 1_048_576])('tables take at most a quarter of %i descriptors', (limit) => {
  for (const databases of [1, 2]) {
    const { openMax, heldMax } = tableDescriptors(databases, limit);
    expect(databases * (openMax + heldMax) - 1000).toBeLessThanOrEqual(limit / 4);
  }
});

test.each([
  [1024, 1128],
  [20_000, 5000],
  [65_536, 14_108],
  [Infinity, 50_000],
])('with %d descriptors, %i tables stay open', (limit, openMax) => {
  expect(tableDescriptors(1, limit).openMax).toBe(openMax);
});
