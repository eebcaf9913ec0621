/** The method of `ycsb`, `everyday` and `fleet`: for each row, Flotilla's layouts and etcd3 warm up and take turns. */
import { baselineOf } from './checkout.js';
import { Contender } from './contender.js';
import { allLayouts, chooseSides } from './library-runs.js';
import { inTurn, pairedRatio } from './pairs.js';
import { waitAtRest, waitBriefly } from './processes.js';
import { median, parseFlags, Table } from './report.js';
import { etcdVersion } from './targets.js';
import { printUnsteady, warmUp, warmUpSecondsMax } from './warm-up.js';

/** The reported figures: column title and decimals. */
const figures = {
  perSecond: ['calls/s', 0],
  p50Ms: ['p50 ms', 2],
  p99Ms: ['p99 ms', 2],
  clientCpuMicros: ['client µs/call', 0],
  serverCpuMicros: ['servers µs/call', 0],
};

/**
 * Runs the rows that `args` select, prints the figures, and returns them with the flags.
 *
 * A row has a `title`, and the `operation` that `callers` repeat. It may name a `setup` job, which runs once for each
 * cluster, and a number of `partitions`. With `atStart`, each turn has a new cluster. `withoutPeer` omits etcd3. A row
 * that is `onRequest` runs only if `--rows` names it. One that `isPrepared` gets new data before each run, and its
 * clusters are not reused. One that `isLarge` writes so much that a short turn would end before its compactions begin.
 * `warmUpCalls` replaces the least number of calls of the warm-up.
 *
 * With `--baseline`, each layout also runs with the build of that checkout.
 *
 * `defaults` replace those of the flags, and `program` replaces that of the clients' processes.
 */
export async function compareRows(args, rows, { defaults, program } = {}) {
  const flags = parseFlags(args, {
    rows: Object.keys(rows)
      .filter((name) => rows[name].onRequest !== true)
      .join(','),
    targets: 'flotilla,etcd3',
    leaders: allLayouts.join(','),
    seconds: 1,
    'seconds-large': 3,
    turns: 3,
    'warm-up': warmUpSecondsMax,
    keys: 20_000,
    partitions: 12,
    baseline: '',
    ...defaults,
  });
  const names = chooseRows(rows, flags);
  const sides = chooseSides(flags);
  const contenders = contendersOf(sides, { ...flags, program });
  const table = new Table([['row', 15], ['target', 12], ['turn'], ...columns()], 'Runs');
  const runs = [];
  const warmUps = [];
  try {
    for (const name of names) {
      const inRow = contenders.filter(({ isFlotilla }) => isFlotilla || rows[name].withoutPeer !== true);
      for (const warm of await warmUpAll(rows[name], inRow, flags)) warmUps.push({ row: name, ...warm });
      for await (const run of takeTurns(rows[name], inRow, flags)) {
        runs.push({ row: name, ...run });
        table.row([name, run.target, run.turn, ...cells(run)]);
      }
    }
  } finally {
    for (const contender of contenders) await contender.stop();
  }
  const medians = names.map((row) => {
    const { title, callers } = rows[row];
    return { row, title, callers, byTarget: mediansOf(row, runs) };
  });
  printMedians(medians);
  printUnsteady(warmUps);
  return { flags, etcd: sides.includes('etcd3') ? etcdVersion() : undefined, warmUps, runs, medians };
}

const baselineName = (layout) => `old-${layout}`;

/** The baseline's layouts mirror this build's, so that reversing the order exchanges the places of the two builds. */
function contendersOf(sides, options) {
  const checkout = baselineOf(options);
  const layouts = checkout === undefined ? [] : sides.filter((side) => side !== 'etcd3').toReversed();
  return [
    ...sides.map((side) => new Contender(side, options)),
    ...layouts.map((layout) => new Contender(layout, { ...options, checkout, name: baselineName(layout) })),
  ];
}

function chooseRows(rows, { rows: list, seconds, turns, keys, partitions, 'seconds-large': secondsLarge }) {
  const [all, chosen] = [Object.keys(rows), list.split(',')];
  const unknown = chosen.find((name) => !all.includes(name));
  if (unknown !== undefined) throw new Error(`--rows accepts ${all.join(', ')}, not "${unknown}"`);
  if (!(seconds > 0 && Number.isInteger(turns) && turns > 0)) throw new Error('--seconds and --turns must be positive');
  if (!(keys > 0 && keys % 100 === 0)) throw new Error('--keys must be a positive multiple of 100');
  if (!(Number.isInteger(partitions) && partitions > 0)) throw new Error('--partitions must be a positive integer');
  if (secondsLarge <= 0) throw new Error('--seconds-large must be positive');
  return all.filter((name) => chosen.includes(name));
}

/** Begins the row for all contenders, and returns their warm-ups. */
async function warmUpAll(row, contenders, { 'warm-up': secondsMax }) {
  for (const contender of contenders) await (row.atStart ? contender.stop() : contender.begin(row));
  if (row.atStart) return [];
  if (row.isPrepared) {
    // Its calls use up their data, so each contender gets one turn instead.
    for (const contender of contenders) await contender.prepare();
    for (const contender of contenders) await contender.run(row, secondsMax);
    return [];
  }
  const steps = contenders.map((contender) => (seconds) => contender.run(row, seconds));
  const totals = await warmUp(steps, { callsMin: row.warmUpCalls, secondsMax });
  return totals.map((total, at) => ({ target: contenders[at].name, ...total }));
}

async function* takeTurns(row, contenders, flags) {
  const { turns } = flags;
  const seconds = row.isLarge ? flags['seconds-large'] : flags.seconds;
  for (let turn = 1; turn <= turns; turn += 1) {
    for (const contender of inTurn(contenders, turn)) {
      if (row.isPrepared) await contender.prepare();
      // Compaction that one run leaves behind must not slow the next.
      await (row.isLarge || row.isPrepared ? waitAtRest : waitBriefly)(contenders.flatMap((each) => each.pids()));
      yield { turn, ...(await (row.atStart ? contender.runAtStart(row) : contender.run(row, seconds))) };
    }
  }
  if (!row.atStart) for (const contender of contenders) await contender.end();
  if (row.isPrepared) for (const contender of contenders) await contender.stop();
}

function columns() {
  return Object.values(figures).map(([title]) => [title, 7]);
}

function cells(run) {
  return Object.entries(figures).map(([figure, [, decimals]]) => run[figure].toFixed(decimals));
}

/**
 * A row's medians by target. A layout's `ratio` is its median throughput divided by etcd3's. Its `gain` over the
 * baseline is the median of the turns' ratios.
 */
function mediansOf(row, runs) {
  const byTarget = {};
  const ofRow = runs.filter((run) => run.row === row);
  const runsByTarget = Map.groupBy(ofRow, (run) => run.target);
  for (const [target, own] of runsByTarget) {
    const medians = Object.keys(figures).map((figure) => [figure, median(own.map((run) => run[figure]))]);
    byTarget[target] = Object.fromEntries(medians);
    const baseline = runsByTarget.get(baselineName(target));
    if (baseline !== undefined) byTarget[target].gain = pairedRatio(own, baseline);
  }
  const { etcd3, ...layouts } = byTarget;
  if (etcd3 !== undefined) for (const own of Object.values(layouts)) own.ratio = own.perSecond / etcd3.perSecond;
  return byTarget;
}

function printMedians(medians) {
  const table = new Table(
    [['call', 44], ['callers'], ['target', 12], ...columns(), ['ratio'], ['times baseline']],
    'Medians over the turns',
  );
  for (const { title, callers, byTarget } of medians) {
    for (const [target, own] of Object.entries(byTarget)) {
      table.row([title, callers, target, ...cells(own), ...[own.ratio, own.gain].map((one) => one?.toFixed(2) ?? '')]);
    }
  }
}
