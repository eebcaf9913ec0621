/** A scan of keys takes their headers from the cache, and still shows the state at its start. */
import { expect, test, vi } from 'vitest';
import { valueKey } from '../../../src/storage/format/keys.ts';
import { p1 } from '../building.ts';
import { between, bytes, groupWith } from './listed-group.ts';

const ranges = [between('a', 'c'), between('b', 'd')].map((range) => ({ ...range, keysOnly: true }));

test('a write to the first or the last key of an open scan does not show', async () => {
  const group = await groupWith(['a', 'b', 'c']);
  const expected = await Promise.all(ranges.map((range) => group.scan(range)));
  const listings = ranges.map((range) => group.read(range));
  group.put(['a', 'b', 'c'], { expiresAt: 9 });
  expect(await Promise.all(listings)).toEqual(expected);
});

test('every open scan outlasts the deletion of its state', async () => {
  const group = await groupWith(['a', 'b', 'c']);
  const expected = await Promise.all(ranges.map((range) => group.scan(range)));
  const listings = ranges.map((range) => group.read(range));
  group.values.install(1);
  group.values.swept([valueKey(p1, 0, bytes('b'))]);
  vi.spyOn(group.database, 'get').mockReturnValue(undefined);
  expect(await Promise.all(listings)).toEqual(expected);
});
