/** wrk counts requests that were never sent: the benches tell only of those that were. */
import { expect, test } from 'vitest';
import { measuredLatency } from '../../bench/lib/wrk-latency.js';

/** Two connections with ten requests each in a millisecond: one every 100 µs. */
const run = { requests: 20, durationUs: 1000, errors: { timeout: 0 } };
const measured = histogram({ 50: 16, 100: 1, 200: 1, 250: 1, 450: 1 });

function histogram(counts: Record<number, number>): number[][] {
  return Object.entries(counts).map(([us, count]) => [Number(us), count]);
}

test('what was made up below slow requests goes, and what was measured at the same latency stays', () => {
  const latency = histogram({ 50: 16, 100: 1, 150: 2, 200: 1, 250: 2, 350: 1, 450: 1 });
  expect(measuredLatency({ ...run, latency }, 2)).toEqual(measured);
});

test('a histogram with one count for each answer is left as it is', () => {
  const latency = histogram({ 50: 18, 150: 1, 250: 1 });
  expect(measuredLatency({ ...run, latency }, 2)).toEqual(latency);
});

test('a request that timed out has no latency', () => {
  expect(measuredLatency({ ...run, requests: 21, errors: { timeout: 1 }, latency: measured }, 2)).toEqual(measured);
});

test('a histogram that was added to in another way is refused', () => {
  expect(() => measuredLatency({ ...run, latency: histogram({ 50: 25 }) }, 2)).toThrow('25 latencies for 20 answers');
});
