import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { overlap } from '../../../src/core/kv/key-bounds.ts';
import { KeyRanges, rangesMax } from '../../../src/core/kv/key-ranges.ts';
import { keysOf } from '../../../src/server/service/watch/cursor.ts';

const only = (bytes: Uint8Array) => keysOf({ type: 'key', bytes });
const keys = (minLength: number) =>
  fc.array(fc.constantFrom(0, 1, 2, 255), { minLength, maxLength: minLength + 3 }).map((bytes) => Buffer.from(bytes));
const ranges = (minLength: number) =>
  fc.record({ type: fc.constantFrom('key', 'prefix'), bytes: keys(minLength) }).map(keysOf);

test('a few ranges contain exactly their keys', async () => {
  await fc.assert(
    fc.property(fc.array(ranges(0)), ranges(0), keys(0), (wanted, other, key) => {
      const set = new KeyRanges(wanted);
      expect(set.has(key)).toBe(wanted.some((range) => overlap(range, only(key))));
      if (set.covers(other) && overlap(other, only(key))) expect(set.has(key)).toBe(true);
    }),
    { numRuns: 1000 },
  );
});

test.each([4, 127])('many ranges of keys from %i bytes become few that cover them, also when sent', async (length) => {
  await fc.assert(
    fc.property(fc.array(ranges(length), { minLength: 100, maxLength: 120 }), (wanted) => {
      const set = new KeyRanges(wanted);
      expect(set.bounds.length).toBeLessThanOrEqual(rangesMax);
      expect(wanted.filter((range) => !set.covers(range))).toEqual([]);
      expect(KeyRanges.decode(set.encode())).toEqual(set);
    }),
    { numRuns: 5 },
  );
});

test('widening leaves out a prefix that lies between the watched ones', () => {
  const watched = ['a', 'z'].flatMap((name) => Array.from({ length: 500 }, (_, at) => Buffer.from(`${name}/${at}`)));
  expect(new KeyRanges(watched.map(only)).has(Buffer.from('m/1'))).toBe(false);
});

test.each([[null], [['a']], [[Buffer.from('b'), Buffer.from('a')]]])('%j is malformed', (encoded) => {
  expect(KeyRanges.decode(encoded)).toBeUndefined();
});
