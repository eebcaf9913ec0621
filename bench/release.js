/**
 * Compares this build with a release under busy loads, in alternating turns.
 *
 *   npm run bench -- release [--costs] [--release COMMIT | --baseline DIR] [--loads NAME,NAME] [--seconds 1]
 *       [--turns 12] [--warm-up 30] [--keys 20000] [--partitions 12] [--out FILE]
 *
 * Each side has three nodes with default settings and spread leaders, and its own client library in another process.
 * No light client runs beside the load. The loads are:
 *
 *   sets    one client with 512 callers sets small values
 *   gets    one client with 512 callers gets small values
 *   small   16 clients with 128 callers each set small values
 *   hot     64 clients with 8 callers each get and set one key
 *   http    1,026 connections put and get without a client library
 *
 * The loads scan, count and large of `neighbours` run only if --loads names them. For each load both sides warm up in
 * alternating steps, and then take turns in alternating order. Its ratio is the median of the turns' ratios, so a host
 * that changes its speed affects both sides alike.
 *
 * So do these listings:
 *
 *   list-10, list-100, list-10000, count-100   one caller lists or counts that many keys, which nobody writes
 *   listed                                     32 callers set 1,000 keys, which eight others keep listing
 *
 * Three more run only if --loads names them. Each call lasts until the mirrors of its client have the write:
 *
 *   mirror   one caller sets a key, which may take 5% longer than in the release
 *   flood    256 callers set keys
 *   mirrors  four callers write two keys in a transaction, for 1,000 mirrors of one prefix
 *
 * --costs compares the cost of single calls instead: the CPU time of the client and of the nodes, which together may
 * exceed the release's by 3%. One client with 16 callers runs the loads get, set, transaction and insert. One caller
 * then runs many-tagged and many-spread, a getMany of five keys in one partition and in any. These may take no more
 * requests than in the release. The nodes count the requests, and also their peer messages, including heartbeats.
 *
 * --release builds a commit of this repository in the temporary directory, and keeps it there for later runs. It needs
 * a full clone. The default is the newest release. --baseline takes a checkout that is built already. Exits with 1 if
 * a call fails or a goal is missed.
 */
import { buildOnce, cachedBuild, newestRelease } from '../test/release/support/builds.js';
import { baselineOf } from './lib/checkout.js';
import { costLoads } from './lib/cost-loads.js';
import { busyLoads, loads } from './lib/heavy-loads.js';
import { Helper } from './lib/helper.js';
import { listingLoads } from './lib/listing-loads.js';
import { mirrorLoads } from './lib/mirror-loads.js';
import { inTurn } from './lib/pairs.js';
import { cpuSeconds, waitBriefly } from './lib/processes.js';
import { Bars, median, namesIn, parseFlags, Table, writeReport } from './lib/report.js';
import { startFlotilla } from './lib/targets.js';
import { printUnsteady, warmUp, warmUpSecondsMax } from './lib/warm-up.js';

const ratioMin = 0.97;
const mirrorTimeRatioMax = 1.05;
const cpuRatioMax = 1.03;
/** Allows for the few requests that are no calls, such as those for the metrics. */
const requestRatioMax = 1.02;
/** A count of requests hardly varies. */
const countingTurnsMax = 3;
const allLoads = { ...loads, ...busyLoads, ...costLoads, ...listingLoads, ...mirrorLoads };

const defaults = {
  costs: false,
  release: newestRelease,
  baseline: '',
  loads: '',
  seconds: 1,
  // An even number, so that each side goes first equally often.
  turns: 12,
  'warm-up': warmUpSecondsMax,
  keys: 20_000,
  partitions: 12,
};

/** The two comparisons: their loads, their table, and the goal of a row. */
const rates = {
  usualLoads: ['sets', 'gets', 'small', 'hot', 'http'],
  otherLoads: ['scan', 'count', 'large', ...Object.keys(listingLoads), ...Object.keys(mirrorLoads)],
  columns: [
    ['load', 10],
    ['calls/s'],
    ["release's"],
    ['ratio'],
    ['lowest'],
    ['highest'],
    ['servers µs'],
    ["release's"],
  ],
  cellsOf: (row) => [
    row.load,
    ...both(row, 'perSecond', 0),
    ...spreadOf(row.ratios),
    ...both(row, 'serverCpuMicros', 1),
  ],
  check(summary, { load, ratio }) {
    if (load === 'mirror') summary.check(`${load}: time relative to the release`, 1 / ratio, mirrorTimeRatioMax);
    else summary.least(`${load}: rate relative to the release`, ratio, ratioMin);
  },
};

const costs = {
  usualLoads: Object.keys(costLoads),
  otherLoads: [],
  columns: [
    ['load', 11],
    ...['client µs', 'servers µs'].flatMap((title) => [[title], ["release's"]]),
    ...['CPU ratio', 'lowest', 'highest'].map((title) => [title]),
    ...['requests', 'peer messages'].flatMap((title) => [[title], ["release's"]]),
  ],
  cellsOf: (row) => [
    row.load,
    ...both(row, 'clientCpuMicros', 1),
    ...both(row, 'serverCpuMicros', 1),
    ...spreadOf(row.cpuRatios),
    ...both(row, 'requests', 2),
    ...both(row, 'peerMessages', 2),
  ],
  check(summary, { load, own, released, cpuRatios }) {
    if (costLoads[load].countsRequests) {
      summary.check(`${load}: requests relative to the release`, own.requests / released.requests, requestRatioMax);
    } else {
      summary.check(`${load}: CPU time relative to the release`, median(cpuRatios), cpuRatioMax);
    }
  },
};

export async function release(args) {
  const { flags, rows, warmUps, summary } = await compareWithRelease(args);
  writeReport(flags, { rows, warmUps, summary: summary.results });
  if (!summary.kept) process.exitCode = 1;
}

/** Runs the loads that `args` select, prints the figures and the goals, and returns them with the flags. */
export async function compareWithRelease(args) {
  const flags = parseFlags(args, defaults);
  const { usualLoads, otherLoads, columns, cellsOf, check } = flags.costs ? costs : rates;
  const names = flags.loads === '' ? usualLoads : namesIn(flags, 'loads', [...usualLoads, ...otherLoads]);
  if (!(flags.seconds > 0 && Number.isInteger(flags.turns) && flags.turns > 0)) {
    throw new Error('--seconds and --turns must be positive');
  }
  const sides = [new Side(flags), new Side(flags, await releasedCheckout(flags))];
  const table = new Table(columns, `Beside ${flags.baseline || flags.release}`);
  const rows = [];
  const warmUps = [];
  try {
    await startTogether(sides);
    for (const load of names) {
      warmUps.push(...(await warmUpBoth(sides, load, flags)));
      const { title, countsRequests } = allLoads[load];
      const turns = countsRequests ? Math.min(flags.turns, countingTurnsMax) : flags.turns;
      const row = { load, title, ...summaryOf(await takeTurns(sides, { ...flags, turns })) };
      rows.push(row);
      table.row(cellsOf(row));
    }
  } finally {
    for (const side of sides) await side.close();
  }
  printUnsteady(warmUps);
  const summary = new Bars();
  console.log('');
  for (const row of rows.filter(({ own }) => 'besidePerSecond' in own)) {
    const [own, released] = both(row, 'besidePerSecond', 1);
    console.log(`${row.load}: the other callers made ${own} calls per second, and ${released} in the release`);
  }
  for (const row of rows) check(summary, row);
  return { flags, rows, warmUps, summary };
}

async function releasedCheckout({ baseline, release: commit }) {
  if (baseline !== '') return baselineOf({ baseline });
  // A branch could move after its build was cached.
  if (!/^[\da-f]{7,40}$/.test(commit)) throw new Error(`--release takes the hash of a commit, not "${commit}"`);
  await buildOnce(commit);
  return cachedBuild(commit);
}

/** Neither side idles while the other starts. A failure waits for the other side, whose nodes must be stopped. */
async function startTogether(sides) {
  const starts = sides.map((side) => side.start());
  await Promise.allSettled(starts);
  await Promise.all(starts);
}

async function warmUpBoth(sides, load, { 'warm-up': secondsMax }) {
  const [{ warmUpCalls }] = await Promise.all(sides.map((side) => side.begin(load)));
  const steps = sides.map((side) => (seconds) => side.step(seconds));
  const totals = await warmUp(steps, { callsMin: warmUpCalls, secondsMax });
  return totals.map((total, at) => ({ row: load, target: sides[at].name, ...total }));
}

/** Returns a pair of runs for each turn: this build's, and the release's. */
async function takeTurns(sides, { seconds, turns }) {
  const pairs = [];
  for (let turn = 1; turn <= turns; turn += 1) {
    const pair = [];
    for (const at of inTurn([0, 1], turn)) {
      // Compaction that one run leaves behind must not slow the next.
      await waitBriefly(sides.flatMap((side) => side.pids()));
      pair[at] = await sides[at].run(seconds);
    }
    pairs.push(pair);
  }
  return pairs;
}

function summaryOf(pairs) {
  const ratios = pairs.map(([own, released]) => own.perSecond / released.perSecond);
  const cpuOf = (run) => run.clientCpuMicros + run.serverCpuMicros;
  const cpuRatios = pairs.map(([own, released]) => cpuOf(own) / cpuOf(released));
  const [own, released] = [0, 1].map((at) => {
    const figures = Object.keys(pairs[0][at]);
    return Object.fromEntries(figures.map((figure) => [figure, median(pairs.map((pair) => pair[at][figure]))]));
  });
  return { own, released, ratio: median(ratios), ratios, cpuRatios };
}

/** The cells of one figure: this build's, and the release's. */
function both({ own, released }, figure, decimals) {
  return [own, released].map((side) => side[figure].toFixed(decimals));
}

function spreadOf(ratios) {
  return [median(ratios), Math.min(...ratios), Math.max(...ratios)].map((value) => value.toFixed(2));
}

/** The nodes of one build, and the process of its clients. */
class Side {
  #flags;
  #checkout;
  #target;
  #clients;

  constructor(flags, checkout) {
    this.#flags = flags;
    this.#checkout = checkout;
  }

  get name() {
    return this.#checkout === undefined ? 'flotilla' : 'release';
  }

  async start() {
    this.#target = await startFlotilla({ partitions: this.#flags.partitions, checkout: this.#checkout });
    await this.#askNewProcess({ job: 'preload' });
  }

  pids() {
    return this.#target.pids();
  }

  begin(load) {
    return this.#askNewProcess({ job: 'prepare', name: load });
  }

  /** A step of the warm-up. */
  step(seconds) {
    return this.#clients.ask({ job: 'run', seconds });
  }

  /** Except for the rate, each figure is per call. */
  async run(seconds) {
    const before = await this.#target.traffic();
    const cpuBefore = cpuSeconds(this.pids());
    const result = await this.#clients.ask({ job: 'run', seconds });
    const { calls, perSecond, besidePerSecond, cpuMicros, failed, errors } = result;
    const serverCpuMicros = (cpuSeconds(this.pids()) - cpuBefore) * 1e6;
    if (failed > 0) throw new Error(`${failed} calls failed on ${this.name}: ${errors.join(', ')}`);
    const after = await this.#target.traffic();
    return {
      perSecond,
      ...(besidePerSecond !== undefined && { besidePerSecond }),
      clientCpuMicros: cpuMicros / calls,
      serverCpuMicros: serverCpuMicros / calls,
      requests: (after.requests - before.requests) / calls,
      peerMessages: (after.peerMessages - before.peerMessages) / calls,
    };
  }

  async close() {
    await this.#clients?.stop();
    await this.#target?.close();
  }

  /** The connections of the previous load end with its process. */
  async #askNewProcess(job) {
    await this.#clients?.stop();
    this.#clients = new Helper('heavy-client.js');
    const urls = this.#target.cluster.nodes.map(({ url }) => url);
    return this.#clients.ask({ library: 'flotilla', urls, checkout: this.#checkout, keys: this.#flags.keys, ...job });
  }
}
