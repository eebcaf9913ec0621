/**
 * Compares everyday calls with few callers through the client library and the npm package etcd3.
 *
 *   npm run bench -- everyday [--rows NAME,NAME] [--targets flotilla,etcd3] [--leaders auto,together,spread]
 *       [--seconds 3] [--turns 3] [--warm-up 10] [--keys 20000] [--partitions 12] [--out FILE]
 *
 * The rows are get, set, mixed, watch, atomic, list-10, list-100, transaction, transaction-32, lock, set-large,
 * list-10-tables, list-100-tables, get-120, list-10-120 and set-at-start.
 *
 * Each target has three nodes, and a client in a process of its own. Flotilla runs once for each value of --leaders,
 * which sets placement.leaders, or with auto bootstrap.partitions; all other settings are the defaults. etcd3 talks to
 * etcd's leader. For each row all warm up, and then take turns in alternating order. Exits with 1 if a call fails or a
 * goal is missed.
 */
import { startCluster } from '../dist/testing/cluster.js';
import { Helper } from './lib/helper.js';
import { chooseTargets } from './lib/library-runs.js';
import { cpuSeconds, waitAtRest } from './lib/processes.js';
import { Bars, median, parseFlags, Table, writeReport } from './lib/report.js';
import { startEtcd } from './lib/targets.js';

const warmUpSecondsMax = 10;
const startSeconds = 3;
/** By layout. */
const geometricMeansMin = { auto: 1.5, together: 1.5, spread: 1.05 };
/** With 120 partitions, the most that a listing of ten keys may cost, in gets. */
const listingGetsMax = 10;
/** More than two memtables of the default size. */
const fillBytes = 64 * 2 ** 20;

/**
 * `goal` is the least throughput with leaders together, as a ratio to etcd3. The geometric mean covers the rows that
 * have one. The order matters: the first listings find their keys in the memtable, and those after `fill` find them in
 * table files.
 */
const rows = {
  get: { title: 'get', operation: 'get', callers: 1, goal: 2.5 },
  'list-10': { title: 'list 10 keys', operation: 'list10', callers: 1, goal: 1.5 },
  'list-100': { title: 'list 100 keys', operation: 'list100', callers: 8, goal: 1.3 },
  atomic: { title: 'atomic read of 5 keys', operation: 'getAtomic', callers: 8, goal: 2 },
  set: { title: 'set', operation: 'set', callers: 1, goal: 1.2 },
  mixed: { title: '80% get and 20% set', operation: 'mixed', callers: 8, goal: 3 },
  watch: { title: 'write until its watch event', operation: 'watch', callers: 1, goal: 1 },
  transaction: { title: 'two-key transaction', operation: 'swap', callers: 1, goal: 0.55 },
  'transaction-32': { title: 'two-key transaction', operation: 'swap', callers: 32, goal: 1.3 },
  lock: { title: 'lock and release', operation: 'lock', callers: 1, goal: 1 },
  'set-large': { title: 'set of 16 KiB', operation: 'setLarge', callers: 16, goal: 1.3 },
  'list-10-tables': { title: 'list 10 keys in table files', operation: 'list10', callers: 1, fill: true },
  'list-100-tables': { title: 'list 100 keys in table files', operation: 'list100', callers: 8, fill: true },
  'get-120': { title: 'get, 120 partitions', operation: 'get', callers: 1, partitions: 120 },
  'list-10-120': { title: 'list 10 keys, 120 partitions', operation: 'list10', callers: 1, partitions: 120 },
  'set-at-start': { title: 'set in the first 3 s', operation: 'set', callers: 16, goal: 1, atStart: true },
};

/** The reported figures: column title and decimals. */
const figures = {
  perSecond: ['calls/s', 0],
  p50Ms: ['p50 ms', 2],
  p99Ms: ['p99 ms', 2],
  clientCpuMicros: ['client µs/call', 0],
  serverCpuMicros: ['servers µs/call', 0],
};

export async function everyday(args) {
  const flags = parseFlags(args, {
    rows: Object.keys(rows).join(','),
    targets: 'flotilla,etcd3',
    leaders: Object.keys(geometricMeansMin).join(','),
    seconds: 3,
    turns: 3,
    'warm-up': warmUpSecondsMax,
    keys: 20_000,
    partitions: 12,
  });
  const names = chooseRows(flags);
  const contenders = chooseTargets(flags.targets, ['flotilla', 'etcd3'])
    .flatMap((target) => (target === 'flotilla' ? chooseLayouts(flags.leaders) : target))
    .map((name) => new Contender(name, flags));
  const table = new Table([['row', 15], ['target', 8], ['turn'], ...columns()], 'Runs');
  const runs = [];
  try {
    for (const name of names) {
      for await (const run of takeTurns(rows[name], contenders, flags)) {
        runs.push({ row: name, ...run });
        table.row([name, run.target, run.turn, ...cells(run)]);
      }
    }
  } finally {
    for (const contender of contenders) await contender.stop();
  }
  const medians = names.map((name) => mediansOf(name, runs));
  printMedians(medians);
  const summary = checkGoals(medians);
  writeReport(flags, { runs, medians, summary: summary.results });
  if (!summary.kept) process.exitCode = 1;
}

function chooseRows({ rows: list, seconds, turns, keys, partitions, 'warm-up': warmUpSeconds }) {
  const [all, chosen] = [Object.keys(rows), list.split(',')];
  const unknown = chosen.find((name) => !all.includes(name));
  if (unknown !== undefined) throw new Error(`--rows accepts ${all.join(', ')}, not "${unknown}"`);
  if (!(seconds > 0 && Number.isInteger(turns) && turns > 0)) throw new Error('--seconds and --turns must be positive');
  if (!(keys > 0 && keys % 100 === 0)) throw new Error('--keys must be a positive multiple of 100');
  if (!(Number.isInteger(partitions) && partitions > 0)) throw new Error('--partitions must be a positive integer');
  if (warmUpSeconds > warmUpSecondsMax) throw new Error(`--warm-up must be at most ${warmUpSecondsMax}`);
  return all.filter((name) => chosen.includes(name));
}

function chooseLayouts(list) {
  const layouts = [...new Set(list.split(','))];
  const unknown = layouts.find((layout) => !Object.hasOwn(geometricMeansMin, layout));
  if (unknown !== undefined) throw new Error(`--leaders accepts auto, together and spread, not "${unknown}"`);
  return layouts;
}

async function* takeTurns(row, contenders, { seconds, turns, 'warm-up': warmUpSeconds }) {
  for (const contender of contenders) {
    if (row.atStart) await contender.stop();
    else await contender.prepare(row);
  }
  if (!row.atStart && warmUpSeconds > 0) for (const contender of contenders) await contender.run(row, warmUpSeconds);
  for (let turn = 1; turn <= turns; turn += 1) {
    for (const contender of turn % 2 === 1 ? contenders : contenders.toReversed()) {
      // Compaction that one run leaves behind must not slow the next.
      await waitAtRest(contenders.flatMap((each) => each.pids()));
      yield { turn, ...(await (row.atStart ? contender.runAtStart(row) : contender.run(row, seconds))) };
    }
  }
}

/** A cluster and the process of the client that calls it. */
class Contender {
  #name;
  #library;
  #keys;
  #partitions;
  #running;

  /** `name` is `etcd3` or a layout of Flotilla's leaders. */
  constructor(name, { keys, partitions }) {
    this.#name = name;
    this.#library = name === 'etcd3' ? name : 'flotilla';
    this.#keys = keys;
    this.#partitions = partitions;
  }

  pids() {
    return this.#running?.pids ?? [];
  }

  /** Keeps the running cluster unless the row needs another partition count. etcd has no partitions. */
  async prepare({ partitions = this.#partitions, fill = false }) {
    if (this.#running === undefined || (this.#library === 'flotilla' && this.#running.partitions !== partitions)) {
      await this.#start(partitions);
      await this.#ask({ job: 'preload' });
    }
    if (fill && !this.#running.isFilled) {
      await this.#ask({ job: 'fill', bytes: fillBytes });
      this.#running.isFilled = true;
    }
  }

  async run({ operation, callers }, runSeconds) {
    const cpuBefore = cpuSeconds(this.pids());
    const job = { job: 'run', operation, callers, seconds: runSeconds };
    const { calls, seconds, cpuMicros, ...latency } = await this.#ask(job);
    return {
      target: this.#name,
      perSecond: calls / seconds,
      ...latency,
      clientCpuMicros: cpuMicros / calls,
      serverCpuMicros: ((cpuSeconds(this.pids()) - cpuBefore) * 1e6) / calls,
    };
  }

  /** Measures a new cluster and a new client, from the moment at which the cluster has its leaders. */
  async runAtStart(row) {
    await this.#start(this.#partitions);
    const run = await this.run(row, startSeconds);
    await this.stop();
    return run;
  }

  async stop() {
    await this.#running?.helper.stop();
    await this.#running?.cluster.close();
    this.#running = undefined;
  }

  async #start(partitions) {
    await this.stop();
    const isEtcd = this.#library === 'etcd3';
    const isAuto = this.#name === 'auto';
    const layout = {
      partitions: isAuto && partitions === 12 ? 'auto' : partitions,
      settings: { placement: { leaders: isAuto ? 'together' : this.#name } },
    };
    const cluster = isEtcd ? await startEtcd() : await startCluster({ ...layout, timeoutMs: 60_000 });
    const pids = isEtcd ? cluster.pids() : cluster.nodes.map(({ pid }) => pid);
    this.#running = { cluster, pids, partitions, helper: new Helper('everyday-load.js'), isFilled: false };
  }

  async #ask(job) {
    const { cluster, helper } = this.#running;
    const urls = this.#library === 'etcd3' ? [await cluster.leaderUrl()] : cluster.nodes.map(({ url }) => url);
    return helper.ask({ library: this.#library, urls, keys: this.#keys, ...job });
  }
}

function columns() {
  return Object.values(figures).map(([title]) => [title, 7]);
}

function cells(run) {
  return Object.entries(figures).map(([figure, [, decimals]]) => run[figure].toFixed(decimals));
}

/** A row's medians by target. A layout's `ratio` is its median throughput divided by etcd3's. */
function mediansOf(row, runs) {
  const byTarget = {};
  for (const target of new Set(runs.map((run) => run.target))) {
    const own = runs.filter((run) => run.row === row && run.target === target);
    const medians = Object.keys(figures).map((figure) => [figure, median(own.map((run) => run[figure]))]);
    byTarget[target] = Object.fromEntries(medians);
  }
  const { etcd3, ...layouts } = byTarget;
  if (etcd3 !== undefined) for (const own of Object.values(layouts)) own.ratio = own.perSecond / etcd3.perSecond;
  return { row, byTarget };
}

function printMedians(medians) {
  const table = new Table(
    [['call', 28], ['callers'], ['target', 8], ...columns(), ['ratio']],
    'Medians over the turns',
  );
  for (const { row, byTarget } of medians) {
    for (const [target, own] of Object.entries(byTarget)) {
      table.row([rows[row].title, rows[row].callers, target, ...cells(own), own.ratio?.toFixed(2) ?? '']);
    }
  }
}

function checkGoals(medians) {
  const summary = new Bars();
  console.log('');
  const withGoal = Object.keys(rows).filter((row) => rows[row].goal !== undefined);
  for (const [layout, meanMin] of Object.entries(geometricMeansMin)) {
    const own = (name) => medians.find(({ row }) => row === name)?.byTarget[layout];
    for (const row of withGoal) {
      if (layout === 'spread' || own(row)?.ratio === undefined) continue;
      summary.least(`${layout}, ${row}: throughput relative to etcd3`, own(row).ratio, rows[row].goal);
    }
    // Each is NaN unless all its rows were run.
    const mean = Math.exp(withGoal.reduce((sum, row) => sum + Math.log(own(row)?.ratio), 0) / withGoal.length);
    const gets = own('get-120')?.perSecond / own('list-10-120')?.perSecond;
    if (!Number.isNaN(mean)) summary.least(`${layout}: geometric mean of the ratios`, mean, meanMin);
    if (Number.isNaN(gets)) continue;
    summary.check(`${layout}: a listing of ten keys with 120 partitions`, gets, listingGetsMax, ' gets');
  }
  return summary;
}
