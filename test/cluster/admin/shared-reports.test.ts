import { expect, test, vi } from 'vitest';
import { shareReports } from '../../../src/cluster/admin/shared-reports.ts';
import type { StatusReports } from '../../../src/cluster/admin/status.ts';
import type { MapNode } from '../../../src/cluster/map/partition-map.ts';

/** Its collections never end, as beside an unresponsive member. */
function nodeAmong(members: number) {
  const nodes = Array.from({ length: members }, () => ({ standing: 'up' }) as MapNode);
  const reports = vi.fn(() => new Promise<StatusReports>(() => undefined));
  const after = vi.fn((_ms: number, _fire: () => void) => () => undefined);
  const fireTimer = (): Promise<void> => Promise.resolve(after.mock.lastCall?.[1]());
  return { ask: shareReports({ reports, map: { nodes }, clock: { after } }), reports, after, fireTimer };
}

test('callers share a collection until it begins, and later ones neither join nor await it', async () => {
  const { ask, reports, fireTimer } = nodeAmong(9);
  const first = ask();
  expect(ask()).toBe(first);
  await fireTimer();
  expect(reports).toHaveBeenCalledTimes(1);
  expect(ask()).not.toBe(first);
  await fireTimer();
  expect(reports).toHaveBeenCalledTimes(2);
});

test.each([
  [5, undefined],
  [6, 6],
  [1000, 250],
])('among %i members, the wait in ms is %s', (members, waitMs) => {
  const { ask, after } = nodeAmong(members);
  void ask();
  expect(after.mock.lastCall?.[0]).toBe(waitMs);
});
