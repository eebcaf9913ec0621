/**
 * The figures of `npm run bench -- neighbours`. A call of the neighbour is `{ dueAt, endedAt, error }`, with times in
 * ms. Calls are in the order in which they were due, and one in flight has no `endedAt`.
 */
import { geometricMean } from '../manual/format.js';

/** The neighbour is back to normal once its calls have been normal for this long. */
const normalSpanMs = 1000;

/** A failed call counts with the time that it took to fail, so that failures cannot improve a percentile. */
export function latenciesOf(calls) {
  const sorted = calls.map(({ dueAt, endedAt }) => endedAt - dueAt).toSorted((one, other) => one - other);
  const at = (share) => sorted[Math.ceil(share * sorted.length) - 1];
  return { calls: calls.length, p50Ms: at(0.5), p99Ms: at(0.99), maxMs: at(1) };
}

/** The time from `loadEndedAt` until the first normal span began. Undefined if the calls show no such span yet. */
export function recoveryMs(calls, { loadEndedAt, normalMs }) {
  let normalFrom = loadEndedAt;
  for (const { dueAt, endedAt, error } of calls) {
    if (dueAt >= normalFrom + normalSpanMs) return normalFrom - loadEndedAt;
    if (endedAt === undefined) return undefined;
    if (error !== undefined || endedAt - dueAt > normalMs) normalFrom = Math.max(normalFrom, endedAt);
  }
  return undefined;
}

/** Higher is faster, for a steady load and for a burst. */
export function speedOf({ perSecond, seconds }) {
  return perSecond ?? 1 / seconds;
}

/** The heavy client's rate beside the neighbour, divided by its rate alone. Undefined for a burst. */
export function shareOfAlone({ heavy, alone }) {
  return alone === undefined ? undefined : heavy.perSecond / alone.perSecond;
}

export function electionsOf({ elections, alone }) {
  return elections + (alone?.elections ?? 0);
}

/** The geometric mean, over the heavy loads, of the neighbour's p99 on Flotilla divided by that on etcd. */
export function p99Ratio(runs) {
  const ratios = runs
    .filter(({ load, target }) => target === 'flotilla' && load !== 'quiet')
    .flatMap(({ load, neighbour }) => {
      const etcd = runs.find((run) => run.load === load && run.target === 'etcd3');
      return etcd === undefined ? [] : [neighbour.p99Ms / etcd.neighbour.p99Ms];
    });
  return ratios.length === 0 ? undefined : geometricMean(ratios);
}
