/** The tables that compare Flotilla with etcd. Each function takes saved results and returns Markdown. */
import { capitalized, figure, geometricMean, ratio, table } from './format.js';

export const layouts = { auto: 'One partition', together: '12, leaders together', spread: '12, leaders spread' };

/** The leaders remember a count, so the ratios of the first and of a repeated one would outweigh all others. */
export const isCount = ({ row }) => row === 'uncounted' || row === 'count';

const isComparable = (median) => median.byTarget.etcd3 !== undefined && !isCount(median);

/** For `ycsb`, `everyday` and `fleet`. */
export function byLayout({ medians }) {
  const names = Object.keys(layouts).filter((name) => name in medians[0].byTarget);
  const rows = medians.map(({ title, callers, byTarget }) => {
    const { etcd3, auto } = byTarget;
    const rates = names.map((name) => rateAndRatio(byTarget[name]));
    const p99 = `${figure(auto.p99Ms)} / ${etcd3 === undefined ? '–' : figure(etcd3.p99Ms)}`;
    return [capitalized(title), callers, etcd3?.perSecond ?? '–', ...rates, p99];
  });
  const compared = medians.filter(isComparable);
  const label = medians.some(isCount) ? 'Geometric mean, without the counts' : 'Geometric mean of the ratios';
  const means = names.map((name) => ratio(geometricMean(compared.map(({ byTarget }) => byTarget[name].ratio))));
  return table(
    ['Calls per second', 'Callers', '`etcd3`', ...names.map((name) => layouts[name]), 'p99 ms'],
    [...rows, [label, '', '', ...means.map((mean) => `**${mean}**`), '']],
  );
}

export function cold({ medians }) {
  // The slowest calls take several seconds.
  const rate = ({ perSecond }) => (perSecond < 1 ? perSecond.toFixed(2) : figure(perSecond));
  const targets = ['flotilla', 'spread'];
  const rows = medians.map(({ title, callers, byTarget }) => [
    capitalized(title),
    callers,
    rate(byTarget.etcd3),
    ...targets.map((target) => `${rate(byTarget[target])} (${ratio(byTarget[target].ratio)})`),
  ]);
  const means = targets.map((target) => ratio(geometricMean(medians.map(({ byTarget }) => byTarget[target].ratio))));
  return table(
    ['Calls per second', 'Callers', '`etcd3`', layouts.auto, layouts.spread],
    [...rows, ['Geometric mean of the ratios', '', '', ...means.map((mean) => `**${mean}**`)]],
  );
}

export function manyCallers({ medians }) {
  const stores = {
    auto: 'One partition',
    flotilla: '12 partitions',
    secure: '12, with TLS and a token',
    etcd3: '`etcd3`',
  };
  const fields = ['perSecond', 'p50Ms', 'p99Ms', 'clientCpuMicros', 'serverCpuMicros', 'nodePeakMiB'];
  return table(
    ['Call', 'Store', 'Calls/s', 'p50 ms', 'p99 ms', 'Client CPU µs', 'Server CPU µs', 'Peak MiB'],
    medians.map((one) => [capitalized(one.case.split(':')[0]), stores[one.target], ...fields.map((name) => one[name])]),
    2,
  );
}

function rateAndRatio(own) {
  return own.ratio === undefined ? figure(own.perSecond) : `${figure(own.perSecond)} (${ratio(own.ratio)})`;
}
