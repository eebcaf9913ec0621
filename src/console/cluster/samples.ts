/** Turns the nodes' cumulative counters into rates and percentiles per interval. */
import type { Histogram, NodeStats } from '../api/types.ts';

/** `null` where there is nothing to measure, which a plot shows as a gap. */
export interface Figures {
  readonly requestsPerSecond: number | null;
  readonly errorsPerSecond: number | null;
  readonly requestP99Ms: number | null;
  readonly fsyncP99Ms: number | null;
}

export interface Sample {
  readonly atMs: number;
  readonly total: Figures;
  readonly nodes: ReadonlyMap<string, Figures>;
}

interface Interval {
  readonly requestsPerSecond: number;
  readonly errorsPerSecond: number;
  readonly requests: Histogram;
  readonly fsync: Histogram;
}

export function sampleBetween(before: readonly NodeStats[], after: readonly NodeStats[], atMs: number): Sample {
  const intervals = after.flatMap((node) => {
    const interval = intervalOf(
      before.find(({ id }) => id === node.id),
      node,
    );
    return interval === undefined ? [] : [{ id: node.id, ...interval }];
  });
  return { atMs, total: figuresOf(intervals), nodes: new Map(intervals.map((one) => [one.id, figuresOf([one])])) };
}

/** Undefined if the node was unreachable, or has restarted and so reset its counters. */
function intervalOf(before: NodeStats | undefined, after: NodeStats): Interval | undefined {
  if (!before?.requests || !before.fsync || !after.requests || !after.fsync) return undefined;
  const seconds = ((after.uptimeMs ?? 0) - (before.uptimeMs ?? 0)) / 1000;
  const requests = difference(before.requests.seconds, after.requests.seconds);
  const fsync = difference(before.fsync.seconds, after.fsync.seconds);
  if (seconds <= 0 || [...requests.counts, ...fsync.counts].some((count) => count < 0)) return undefined;
  return {
    requestsPerSecond: (after.requests.total - before.requests.total) / seconds,
    errorsPerSecond: (after.requests.errors - before.requests.errors) / seconds,
    requests,
    fsync,
  };
}

function difference(before: Histogram, { bounds, counts }: Histogram): Histogram {
  return { bounds, counts: counts.map((count, index) => count - (before.counts[index] ?? 0)) };
}

const sum = (numbers: readonly number[]): number => numbers.reduce((total, number) => total + number, 0);

function figuresOf(intervals: readonly Interval[]): Figures {
  const rate = (name: 'requestsPerSecond' | 'errorsPerSecond'): number | null =>
    intervals.length === 0 ? null : sum(intervals.map((interval) => interval[name]));
  return {
    requestsPerSecond: rate('requestsPerSecond'),
    errorsPerSecond: rate('errorsPerSecond'),
    requestP99Ms: p99Ms(intervals.map(({ requests }) => requests)),
    fsyncP99Ms: p99Ms(intervals.map(({ fsync }) => fsync)),
  };
}

/** Interpolates within a bucket, as Prometheus's `histogram_quantile` does. All nodes use the same bounds. */
function p99Ms(histograms: readonly Histogram[]): number | null {
  const { bounds = [], counts: first = [] } = histograms[0] ?? {};
  const counts = first.map((_, index) => sum(histograms.map((histogram) => histogram.counts[index] ?? 0)));
  let rank = 0.99 * sum(counts);
  for (const [index, count] of counts.entries()) {
    if (count > 0 && rank <= count) {
      const lower = bounds[index - 1] ?? 0;
      return 1000 * (lower + ((bounds[index] ?? lower) - lower) * (rank / count));
    }
    rank -= count;
  }
  return null;
}
