/** wrk adds synthetic samples to its histogram. The benchmarks report only requests that were really sent. */
import { expect, test } from 'vitest';
import { measuredLatency } from '../../bench/lib/wrk-latency.js';

/** Two connections with ten requests each in a millisecond: one every 100 µs. */
const run = { requests: 20, durationUs: 1000, errors: { timeout: 0 } };
const measured = histogram({ 50: 16, 100: 1, 200: 1, 250: 1, 450: 1 });

function histogram(counts: Record<number, number>): number[][] {
  return Object.entries(counts).map(([us, count]) => [Number(us), count]);
}

test('removes the synthetic samples below slow requests, and keeps real samples of the same latency', () => {
  const latency = histogram({ 50: 16, 100: 1, 150: 2, 200: 1, 250: 2, 350: 1, 450: 1 });
  expect(measuredLatency({ ...run, latency }, 2)).toEqual(measured);
});

test('leaves a histogram with one count per response unchanged', () => {
  const latency = histogram({ 50: 18, 150: 1, 250: 1 });
  expect(measuredLatency({ ...run, latency }, 2)).toEqual(latency);
});

test('a request that timed out has no latency', () => {
  expect(measuredLatency({ ...run, requests: 21, errors: { timeout: 1 }, latency: measured }, 2)).toEqual(measured);
});

test('rejects a histogram that was corrected in another way', () => {
  expect(() => measuredLatency({ ...run, latency: histogram({ 50: 25 }) }, 2)).toThrow('25 latencies for 20 answers');
});
