import { expect, test } from 'vitest';
import { appended, emptyList, IntMap } from '../../src/base/lists.ts';

test('appending grows a list, and the shared empty list stays empty', () => {
  let list = emptyList<number>();
  for (const item of [1, 2, 3, 4]) list = appended(list, item);
  expect(list).toEqual([1, 2, 3, 4]);
  expect(emptyList()).toEqual([]);
});

test('an integer map finds, replaces and deletes values, and lists them in key order', () => {
  const values = new IntMap<{ readonly name: string }>();
  for (const number of [7, 0, 300, 3]) values.set(number, { name: `n${number}` });
  values.set(3, { name: 'another' });
  values.delete(7);
  values.delete(8);
  expect([0, 1, 3, 7, 300, 4_000_000_000].map((number) => values.get(number)?.name)).toEqual([
    'n0',
    undefined,
    'another',
    undefined,
    'n300',
    undefined,
  ]);
  expect(values.values().map(({ name }) => name)).toEqual(['n0', 'another', 'n300']);
});

test('a very large key allocates no memory for the keys below it', () => {
  const values = new IntMap<object>();
  const [near, far] = [{}, {}];
  values.set(1, near);
  values.set(4_000_000_000, far);
  expect(values.get(4_000_000_000)).toBe(far);
  expect(values.values()).toEqual([near, far]);
});

test('the map may be modified while its values are iterated', () => {
  const values = new IntMap<{ readonly number: number }>();
  for (const number of [1, 2, 3]) values.set(number, { number });
  const seen: number[] = [];
  for (const { number } of values.values()) {
    seen.push(number);
    values.delete(number);
    values.set(number + 10, { number: number + 10 });
  }
  expect(seen).toEqual([1, 2, 3]);
  expect(values.values()).toHaveLength(3);
});
