import { expect, onTestFinished, test, vi } from 'vitest';
import { SortedRuns } from '../../../src/storage/leveldb/sorted-runs.ts';
import type { TableFile } from '../../../src/storage/leveldb/table-file.ts';

function fileOf(number: number, level: number): TableFile {
  const key = Buffer.from(String(number).padStart(5, '0'));
  return { table: { number, level, smallest: key, largest: key } } as TableFile;
}

const numbers = (runs: SortedRuns['all']): number[][] => runs.map((run) => run.map(({ table }) => table.number));

test('tables are added, moved and deleted, and earlier runs stay as they were', () => {
  const [moved, deleted] = [fileOf(5, 1), fileOf(3, 3)];
  const runs = new SortedRuns();
  runs.update(new Set([fileOf(9, 3), fileOf(1, 0), moved, deleted, fileOf(2, 0), fileOf(4, 1)]), () => true);
  const before = runs.all;
  moved.table = { ...moved.table, level: 3 };
  runs.update(new Set([moved, deleted, fileOf(10, 3)]), (file) => file !== deleted);
  expect(numbers(before)).toEqual([[1], [2], [4, 5], [3, 9]]);
  expect(numbers(runs.all)).toEqual([[1], [2], [4], [5, 9, 10]]);
});

test('a new table among 5,000 costs a binary search', () => {
  const runs = new SortedRuns();
  runs.update(new Set(Array.from({ length: 5000 }, (_, i) => fileOf(((i * 7919) % 5000) * 2, 3))), () => true);
  const compare = vi.spyOn(Buffer.prototype as Buffer, 'compare');
  onTestFinished(() => compare.mockRestore());
  runs.update(new Set([fileOf(4001, 3)]), () => true);
  expect(compare.mock.calls.length).toBeLessThanOrEqual(13);
  expect(numbers(runs.all)[0]?.slice(2000, 2003)).toEqual([4000, 4001, 4002]);
});
