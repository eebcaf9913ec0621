/** The figures that `npm run bench -- neighbours` derives from its measurements. */
import { describe, expect, test } from 'vitest';
import { latenciesOf, p99Ratio, recoveryMs } from '../../bench/lib/neighbour-figures.js';
import { neighbours } from '../../bench/manual/neighbours.js';

interface Call {
  dueAt: number;
  endedAt: number | undefined;
  error?: string;
}

/** One call every 20 ms, each of which takes 5 ms unless `changes` has an entry for the time that it is due. */
function callsUntil(ms: number, changes: Record<number, Partial<Call>> = {}): Call[] {
  return Array.from({ length: ms / 20 }, (_, at) => ({ dueAt: at * 20, endedAt: at * 20 + 5, ...changes[at * 20] }));
}

test('a failed call counts in the percentiles with the time that it took', () => {
  const calls = callsUntil(2000, { 0: { endedAt: 5000, error: 'deadline_exceeded' }, 20: { endedAt: 120 } });
  expect(latenciesOf(calls)).toEqual({ calls: 100, p50Ms: 5, p99Ms: 100, maxMs: 5000 });
});

describe('after a load, the neighbour is back to normal', () => {
  const recovery = (calls: Call[]): unknown => recoveryMs(calls, { loadEndedAt: 1000, normalMs: 50 });

  test('at once if its slow calls ended before the load did', () => {
    expect(recovery(callsUntil(3000, { 100: { endedAt: 900 } }))).toBe(0);
  });

  test('when the last slow or failed call has ended that a normal second follows', () => {
    const calls = callsUntil(5000, { 900: { endedAt: 1500 }, 2400: { error: 'overloaded' }, 4000: { endedAt: 4900 } });
    expect(recovery(calls)).toBe(1405);
  });

  test('neither while a call is in flight, nor before a second has passed', () => {
    expect(recovery(callsUntil(3000, { 500: { endedAt: undefined } }))).toBeUndefined();
    expect(recovery(callsUntil(1900))).toBeUndefined();
  });
});

describe('a comparison with etcd', () => {
  const run = (load: string, target: string, p99Ms: number, heavy: object) => ({
    ...{ load, title: load, target, slowdown: p99Ms / 8, elections: 0 },
    neighbour: { p99Ms, failed: 0, isLeaseLost: p99Ms > 1000 },
    heavy: { failed: 0, ...heavy },
  });
  const runs = [
    run('quiet', 'flotilla', 8, {}),
    run('quiet', 'etcd3', 4, {}),
    run('revoke', 'flotilla', 80, { seconds: 2.5 }),
    run('revoke', 'baseline', 9000, { seconds: 20 }),
    run('revoke', 'etcd3', 1280, { seconds: 4, failed: 3 }),
    { ...run('scan', 'flotilla', 40, { perSecond: 4.5 }), alone: { perSecond: 6, elections: 1 } },
    { ...run('scan', 'etcd3', 40, { perSecond: 20 }), alone: { perSecond: 20, elections: 0 } },
  ];

  test('has no mean without etcd', () => {
    expect(p99Ratio(runs.filter(({ target }) => target !== 'etcd3'))).toBeUndefined();
  });

  test('shows both stores, and leaves the quiet run out of the mean', () => {
    expect(neighbours({ runs }).split('\n').slice(2)).toEqual([
      '| Quiet | 8 / 4 | 1 | 0 / 0 | 0 / 0 |  |  |',
      '| Revoke | 80 / 1,280 | 10 | 0 / 0, lease lost | 0 / 0 | 2.50 s / 4.00 s, 3 failed |  |',
      '| Scan | 40 / 40 | 5 | 0 / 0 | 1 / 0 | 4.50 per s / 20 per s | 0.75 / 1.00 |',
      '| Geometric mean of the ratios | **0.25** |  |  |  |  |  |',
    ]);
  });
});
