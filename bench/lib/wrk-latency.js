/**
 * The latencies that wrk measured, without those that it makes up.
 *
 * wrk 4 corrects for coordinated omission, and can't be told not to (`stats_correct` in its stats.c): with `interval` the mean time between two requests of a
 * connection, each latency is counted once more at every whole number of intervals below it, as long as that is above one interval. So one stall of 50 ms
 * is a hundred slow requests of a store that answers in 0.5 ms, and fifty of one that takes twice as long. The other generators make up none.
 *
 * It can be undone exactly: what was added at a latency is all that is counted one interval above it.
 *
 * @param {{ requests: number, durationUs: number, errors: { timeout: number }, latency: number[][] }} result of one process; `latency` is [µs, count][]
 * @param {number} connections of that process
 * @returns {number[][]} [µs, count][], one count for each request that was answered in time. Throws when it does not come to that.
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
