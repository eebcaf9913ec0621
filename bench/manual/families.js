/** The README's table: each family of benchmarks with its mean and its worst row. */
import { publishedTogether } from '../lib/published.js';
import { isCount, layouts } from './comparisons.js';
import { capitalized, figure, geometricMean, hardware, ratio, software, table } from './format.js';

const shownLayouts = ['auto', 'spread'];

/** `rowsOf(result, layout)` returns `{ title, ratio }` for each row, with `isOmitted` if the mean omits it. */
const families = {
  ycsb: { title: 'YCSB A to F', anchor: 'ycsb', rowsOf: rates },
  everyday: { title: 'Everyday calls', anchor: 'everyday-calls', rowsOf: rates },
  fleet: { title: 'A fleet of services', anchor: 'a-fleet-of-services', rowsOf: rates },
  cold: {
    title: 'Cold data',
    anchor: 'cold-data',
    rowsOf: (result, layout) => rates(result, layout === 'auto' ? 'flotilla' : layout),
  },
  client: { title: 'Many callers', anchor: 'many-callers', rowsOf: manyCallers },
  distance: { title: 'At a distance', anchor: 'at-a-distance', rowsOf: loneCalls },
};

export function headline(results) {
  checkOneRun(results);
  const rows = Object.entries(families).flatMap(([name, { title, anchor, rowsOf }]) =>
    shownLayouts.map((layout, at) => [
      at === 0 ? `[${title}](docs/reference/benchmarks.md#${anchor})` : '',
      layouts[layout],
      ...summaryOf(rowsOf(results[name], layout)),
    ]),
  );
  const { ycsb, distance } = results;
  return [
    table(["Times `etcd3`'s speed", 'Layout', 'Worst row', 'Worst', 'Mean', 'Rows below 1'], rows, 3),
    'A mean is geometric, weighs all rows alike, and says nothing about tail latency or memory. ' +
      "The fleet's mean omits its two counts,\nwhich the other columns include. " +
      `The distance is a round trip of ${distance.flags['round-trip']} ms between all processes.\n` +
      `All figures come from one run on ${hardware(ycsb.machine)} with ` +
      `${figure(Math.round(ycsb.machine.memoryGiB))} GiB of memory, with ${software(ycsb)}.`,
  ].join('\n\n');
}

/** Ratios differ between machines, so the README must not set one machine's beside another's. */
function checkOneRun(results) {
  const identityOf = (name) => JSON.stringify([results[name]?.run, results[name]?.machine]);
  const names = Object.keys(publishedTogether).filter((name) => name in families || name in results);
  const stray = names.find((name) => results[name]?.run === undefined || identityOf(name) !== identityOf(names[0]));
  if (stray === undefined) return;
  throw new Error(
    `The README's figures must come from one run on one machine, and bench/results/${stray}.json does not belong ` +
      'to it. Run `npm run bench -- publish`.',
  );
}

function summaryOf(rows) {
  const worst = rows.reduce((lowest, row) => (row.ratio < lowest.ratio ? row : lowest));
  const mean = geometricMean(rows.filter(({ isOmitted }) => !isOmitted).map((row) => row.ratio));
  const slower = rows.filter((row) => row.ratio < 1).length;
  return [capitalized(worst.title), ratio(worst.ratio), `**${ratio(mean)}**`, `${slower} of ${rows.length}`];
}

function rates({ medians }, target) {
  const compared = medians.filter(({ byTarget }) => byTarget.etcd3 !== undefined);
  const isAmbiguous = (title) => compared.filter((median) => median.title === title).length > 1;
  return compared.map(({ row, title, callers, byTarget }) => ({
    title: isAmbiguous(title) ? `${title}, ${callers} ${callers === 1 ? 'caller' : 'callers'}` : title,
    ratio: byTarget[target].ratio,
    isOmitted: isCount({ row }),
  }));
}

function manyCallers({ medians }, layout) {
  return medians
    .filter(({ target }) => target === (layout === 'spread' ? 'flotilla' : layout))
    .map((median) => ({ title: `${median.case.replace(':', ', ')} callers`, ratio: median.ratios.perSecond }));
}

function loneCalls({ trips }, layout) {
  return trips.map(({ title, byTarget }) => ({ title, ratio: byTarget.etcd3.p50Ms / byTarget[layout].p50Ms }));
}
