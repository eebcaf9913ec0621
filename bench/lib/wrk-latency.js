/**
 * Removes the synthetic samples from wrk's latency histogram.
 *
 * wrk 4 corrects for coordinated omission, with no option to disable it (`stats_correct` in its stats.c). Let
 * `interval` be the mean time between two requests of a connection. wrk counts each latency again at every whole number
 * of intervals below it, while that is above one interval. One stall of 50 ms thus becomes 100 slow requests for a
 * store that responds in 0.5 ms, and 50 for one that takes twice as long. The other generators add no samples.
 *
 * The correction can be undone exactly: the count added at a latency equals the total count one interval above it.
 *
 * @param {{ requests: number, durationUs: number, errors: { timeout: number }, latency: number[][] }} result
 *   the output of one wrk process; `latency` is [µs, count][]
 * @param {number} connections of that process
 * @returns {number[][]} [µs, count][], one count per request that did not time out. Throws if the total differs.
 */
export function measuredLatency({ requests, durationUs, errors, latency }, connections) {
  const answered = requests - errors.timeout;
  if (totalOf(latency) === answered) return latency;
  const intervalUs = Math.floor(durationUs / Math.floor(requests / connections));
  const counts = new Map(latency);
  const measured = latency
    .map(([us, count]) => [us, us > intervalUs ? count - (counts.get(us + intervalUs) ?? 0) : count])
    .filter(([, count]) => count > 0);
  if (totalOf(measured) === answered) return measured;
  throw new Error(
    `wrk has ${totalOf(measured)} latencies for ${answered} answers: its histogram differs from wrk 4.1's. Use wrk 4.1 or --generator autocannon`,
  );
}

function totalOf(histogram) {
  return histogram.reduce((sum, [, count]) => sum + count, 0);
}
