/** The README's table: for each layout, the mean of each family of benchmarks, and the worst row of all. */
import { publishedTogether } from '../lib/published.js';
import { isCount } from './comparisons.js';
import { capitalized, geometricMean, hardware, ratio, software, table } from './format.js';

const shownLayouts = { auto: 'Default: one partition', spread: '`npm start`: twelve' };

/** `rowsOf(result, layout)` returns `{ title, ratio }` for each row, with `isOmitted` if the mean omits it. */
const families = {
  ycsb: { title: 'YCSB', anchor: 'ycsb', rowsOf: rates },
  everyday: { title: 'Everyday calls', anchor: 'everyday-calls', rowsOf: rates },
  fleet: { title: 'Fleet', anchor: 'a-fleet-of-services', rowsOf: rates },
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
  const titles = Object.values(families).map(
    ({ title, anchor }) => `[${title}](docs/reference/benchmarks.md#${anchor})`,
  );
  const rows = Object.entries(shownLayouts).map(([layout, title]) => {
    const byFamily = Object.entries(families).map(([name, { rowsOf }]) => rowsOf(results[name], layout));
    return [title, ...byFamily.map(meanOf), worstOf(byFamily.flat())];
  });
  const { ycsb } = results;
  return [
    table(["Times `etcd3`'s speed", ...titles, 'Worst row'], rows),
    `All figures come from one run on ${hardware(ycsb.machine)}, with ${software(ycsb)}.`,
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

function meanOf(rows) {
  return ratio(geometricMean(rows.filter(({ isOmitted }) => !isOmitted).map((row) => row.ratio)));
}

function worstOf(rows) {
  const worst = rows.reduce((lowest, row) => (row.ratio < lowest.ratio ? row : lowest));
  return `${capitalized(worst.title)}: ${ratio(worst.ratio)}`;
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
