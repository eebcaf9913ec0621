/** The tables that compare Flotilla with etcd. Each function takes saved results and returns Markdown. */
import { capitalized, figure, geometricMean, ratio, table } from './format.js';

const layouts = { auto: 'One partition', together: '12, leaders together', spread: '12, leaders spread' };

/** The leaders remember a count, so the ratios of the first and of a repeated one would outweigh all others. */
const isCount = ({ row }) => row === 'uncounted' || row === 'count';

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
  const rate = ({ perSecond }) => (perSecond < 1 ? perSecond.toFixed(2) : perSecond);
  const rows = medians.map(({ title, callers, byTarget: { etcd3, flotilla } }) => [
    capitalized(title),
    callers,
    rate(etcd3),
    rate(flotilla),
    ratio(flotilla.ratio),
  ]);
  const mean = ratio(geometricMean(medians.map(({ byTarget }) => byTarget.flotilla.ratio)));
  return table(
    ['Calls per second', 'Callers', '`etcd3`', layouts.auto, 'Ratio'],
    [...rows, ['Geometric mean', '', '', '', `**${mean}**`]],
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

export function plainHttp({ ratios }) {
  const fields = ['perSecond', 'p50Ms', 'p99Ms', 'cpuMicrosPerOperation', 'peakMemoryMiB'];
  const rows = ratios.flatMap(({ operation, ours, etcd }) =>
    Object.entries({ Flotilla: ours, etcd }).map(([store, own]) => [
      capitalized(operation),
      store,
      ...fields.map((name) => own[name]),
    ]),
  );
  return table(['Request', 'Store', 'Requests/s', 'p50 ms', 'p99 ms', 'CPU µs', 'Peak MiB'], rows, 2);
}

/** The README's table: four common calls, the first count, a cold listing, and the worst other call in each layout. */
export function headline({ everyday, fleet, client, cold: coldResult }) {
  const compared = [...everyday.medians, ...fleet.medians].filter(isComparable);
  const worstIn = (layout) =>
    compared.reduce((worst, one) => (one.byTarget[layout].ratio < worst.byTarget[layout].ratio ? one : worst));
  const common = compared.filter(({ row }) => ['get', 'set', 'mixed'].includes(row));
  const firstCount = fleet.medians.find(({ row }) => row === 'uncounted');
  const rows = [...new Set([concurrentSets(client), ...common, worstIn('auto'), worstIn('spread'), firstCount])];
  return table(
    ['Calls per second', 'Callers', '`etcd3`', layouts.auto, layouts.spread],
    [...rows, coldListing(coldResult)]
      .toSorted((one, other) => other.byTarget.auto.ratio - one.byTarget.auto.ratio)
      .map(({ title, callers, byTarget: { etcd3, auto, spread } }) => [
        capitalized(title),
        callers,
        etcd3.perSecond,
        rateAndRatio(auto),
        spread === undefined ? '–' : rateAndRatio(spread),
      ]),
  );
}

/** A result of `cold` as a row of `everyday`. It has only one layout. */
function coldListing({ medians, flags }) {
  const { callers, byTarget } = medians.find(({ row }) => row === 'list-1000');
  const title = `list 1,000 of ${figure(flags.keys)} keys, cold`;
  return { title, callers, byTarget: { auto: byTarget.flotilla, etcd3: byTarget.etcd3 } };
}

/** A result of `client` as a row of `everyday`. */
function concurrentSets({ medians }) {
  const of = (target) => {
    const { perSecond, ratios } = medians.find((one) => one.case === 'set:256' && one.target === target);
    return { perSecond, ratio: ratios?.perSecond };
  };
  return { title: 'set', callers: 256, byTarget: { auto: of('auto'), spread: of('flotilla'), etcd3: of('etcd3') } };
}

function rateAndRatio(own) {
  return own.ratio === undefined ? figure(own.perSecond) : `${figure(own.perSecond)} (${ratio(own.ratio)})`;
}
