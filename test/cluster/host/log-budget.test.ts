import { expect, test } from 'vitest';
import { LogBudget } from '../../../src/cluster/host/log-budget.ts';

/** The sizes after `rounds`, with 100 bytes kept per partition and 400 for lagging followers. */
function trimmed(sizes: readonly number[], { rounds = 1, isLow = false, isNeeded = false } = {}): number[] {
  const logs = sizes.map((logBytes) => ({
    logBytes,
    trimLog(limits: { logKeepBytes: number; logBytesMax: number }) {
      this.logBytes = Math.min(this.logBytes, isNeeded ? limits.logBytesMax : limits.logKeepBytes);
    },
  }));
  const limits = { logKeepBytes: 100, logBytesMax: 400 };
  const budget = new LogBudget({ limits, logs: () => logs, shouldFreeSpace: () => isLow, spareBytes: () => Infinity });
  for (let tick = 0; tick < 20 * rounds; tick += 1) budget.tick();
  return logs.map(({ logBytes }) => logBytes);
}

const times = (count: number, size: number): number[] => Array<number>(count).fill(size);

test('a busy partition keeps its log while the total fits', () => {
  expect(trimmed([100, ...times(2000, 3)])).toEqual([100, ...times(2000, 3)]);
});

test('the largest logs are cut until the total fits', () => {
  expect(trimmed([...times(100, 100), ...times(140, 10)])).toEqual([...times(100, 50), ...times(140, 10)]);
});

test('entries that followers need have a larger budget', () => {
  expect(trimmed(times(128, 400), { isNeeded: true })).toEqual(times(128, 200));
});

test('on a disk that stays low all logs share the limit of one, except for entries that followers need', () => {
  expect(trimmed(times(4, 100), { isLow: true, rounds: 5 })).toEqual(times(4, 100));
  expect(trimmed(times(4, 100), { isLow: true, rounds: 6 })).toEqual(times(4, 25));
  expect(trimmed(times(4, 100), { isLow: true, rounds: 6, isNeeded: true })).toEqual(times(4, 100));
});

function spaceWith(sizes: readonly number[], spareBytes: number) {
  const logs = sizes.map((logBytes) => ({ logBytes, trimLog: () => undefined }));
  const limits = { logKeepBytes: 100, logBytesMax: 400 };
  const budget = new LogBudget({
    limits,
    logs: () => logs,
    shouldFreeSpace: () => false,
    spareBytes: () => spareBytes,
  });
  for (let tick = 0; tick < 20; tick += 1) budget.tick();
  return budget.space();
}

test('a catch-up may use what the other logs leave of the budget and of the disk', () => {
  expect(spaceWith([100, 500, 1000], 5000)).toMatchObject({ budgetBytes: 25_000, diskBytesMax: 6000 });
});

test('several catch-ups share both, and return what the disk lacks', () => {
  expect(spaceWith(times(4, 10_000), -20_000)).toMatchObject({ budgetBytes: 6400, diskBytesMax: 5000 });
  expect(spaceWith(times(4, 10_000), -50_000)).toMatchObject({ diskBytesMax: 400 });
});
