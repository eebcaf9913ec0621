/** Which nodes count as near, and which are worth a probe. */
import { beforeEach, expect, it } from 'vitest';
import { Distances } from '../../../src/client/routing/distances.ts';
import { measureDistances } from '../../steady-distances.ts';

beforeEach(measureDistances);

function measured(roundTripsMs: Record<string, number>, samples = 4) {
  const clock = { nowMs: 0 };
  const distances = new Distances(() => clock.nowMs);
  const nodes = Object.keys(roundTripsMs);
  for (const node of nodes) distances.add(node);
  for (let count = 0; count < samples; count += 1) {
    for (const node of nodes) distances.probed(node, roundTripsMs[node]);
    clock.nowMs += 5000;
  }
  return { distances, clock, nearest: () => distances.nearest(nodes) };
}

it('acts on a large difference at once, and on a small one after several samples', () => {
  const roundTripsMs = { far: 80, a: 3, b: 1, c: 9 };
  expect(measured(roundTripsMs, 0).nearest()).toEqual(['far', 'a', 'b', 'c']);
  expect(measured(roundTripsMs, 1).nearest()).toEqual(['a', 'b', 'c']);
  expect(measured(roundTripsMs).nearest()).toEqual(['a', 'b']);
});

it.each([
  [1, 80, 4, true],
  [1, 80, 3, false],
  [1, 12, 4, false],
  [50, 80, 4, false],
])('a follower at %d ms is a shortcut to a leader at %d ms after %d samples: %s', (follower, leader, samples, is) => {
  expect(measured({ follower, leader }, samples).distances.isShortcut('follower', 'leader')).toBe(is);
});

it('does not bypass a saturated leader, whose probes are all slow but scattered', () => {
  const { distances, clock } = measured({ follower: 1, leader: 60 }, 1);
  for (const ms of [35, 120, 48, 37, 90, 71]) {
    distances.probed('leader', ms);
    clock.nowMs += 5000;
  }
  expect(distances.isShortcut('follower', 'leader')).toBe(false);
});

it('gives a node that failed time to notice that it is cut off, and asks its neighbours at once', () => {
  const { distances, clock } = measured({ failed: 1, neighbour: 1, far: 80 });
  distances.suspect('failed');
  expect(distances.toProbe()).toEqual(['neighbour', 'far']);
  clock.nowMs += 5000;
  expect(distances.toProbe()).toContain('failed');
});

it('lets ordinary responses lower a round trip, but never raise it', () => {
  const { distances, nearest } = measured({ waiting: 1, busy: 50 });
  for (let count = 0; count < 100; count += 1) distances.responded('waiting', 80);
  distances.responded('busy', 2);
  expect(nearest()).toEqual(['waiting', 'busy']);
});

it('keeps its samples through a burst of slow identity checks', () => {
  const { distances, nearest } = measured({ a: 1, b: 1 });
  for (let count = 0; count < 100; count += 1) distances.probed('a', 80);
  expect(nearest()).toEqual(['a', 'b']);
});

it('probes a near node only while it responds slowly, and so notices that it has moved', () => {
  const { distances, clock, nearest } = measured({ moved: 1, quick: 1, unused: 1 });
  for (let count = 0; count < 16; count += 1) {
    distances.responded('moved', 80);
    distances.responded('quick', 2);
    clock.nowMs += 5000;
    expect(distances.toProbe()).toEqual(['moved']);
    distances.probed('moved', 80);
  }
  expect(nearest()).toEqual(['quick', 'unused']);
});

it('suspects the nodes at one distance, and only if there are farther ones', () => {
  const { distances } = measured({ a: 1, b: 40, c: 41, d: 80 });
  distances.suspect('d');
  distances.suspect('b');
  expect(['a', 'b', 'c', 'd'].filter((node) => distances.isSuspect(node))).toEqual(['b', 'c']);
});
