import { expect, test } from 'vitest';
import { appended, emptyList, Numbered } from '../../src/base/lists.ts';

test('a list grows by one, and the empty one that all share stays empty', () => {
  let list = emptyList<number>();
  for (const item of [1, 2, 3, 4]) list = appended(list, item);
  expect(list).toEqual([1, 2, 3, 4]);
  expect(emptyList()).toEqual([]);
});

test('values by number are found, replaced and taken out, and listed in the order of their numbers', () => {
  const values = new Numbered<{ readonly name: string }>();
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

test('a number far beyond the others takes no room for those between', () => {
  const values = new Numbered<object>();
  const [near, far] = [{}, {}];
  values.set(1, near);
  values.set(4_000_000_000, far);
  expect(values.get(4_000_000_000)).toBe(far);
  expect(values.values()).toEqual([near, far]);
});

test('whoever goes through the values may change them meanwhile', () => {
  const values = new Numbered<{ readonly number: number }>();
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
