/**
 * Compares this build with a release under busy loads, in alternating turns.
 *
 *   npm run bench -- release [--release bb443d0b | --baseline DIR] [--loads NAME,NAME] [--seconds 1] [--turns 11]
 *       [--warm-up 30] [--keys 20000] [--partitions 12] [--out FILE]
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
 * The loads scan, count and large of `neighbours` run only if --loads names them. For each load both sides warm up, and
 * then take turns in alternating order. Its ratio is the median of the turns' ratios, so a host that changes its speed
 * affects both sides alike.
 *
 * --release builds a commit of this repository in the temporary directory, and keeps it there for later runs. It needs
 * a full clone. The default is version 0.6, the last without a scheduler, so the ratios show what fairness costs.
 * --baseline takes a checkout that is built already. Exits with 1 if a call fails or a goal is missed.
 */
import { resolve } from 'node:path';
import { buildOnce, cachedBuild } from '../test/release/support/builds.js';
import { busyLoads, loads } from './lib/heavy-loads.js';
import { Helper } from './lib/helper.js';
import { cpuSeconds, waitBriefly } from './lib/processes.js';
import { Bars, median, namesIn, parseFlags, Table, writeReport } from './lib/report.js';
import { startFlotilla } from './lib/targets.js';
import { printUnsteady, warmUpSecondsMax } from './lib/warm-up.js';

const ratioMin = 0.97;
const allLoads = { ...loads, ...busyLoads };
const usualLoads = ['sets', 'gets', 'small', 'hot', 'http'];

const defaults = {
  release: 'bb443d0b',
  baseline: '',
  loads: usualLoads.join(),
  seconds: 1,
  turns: 11,
  'warm-up': warmUpSecondsMax,
  keys: 20_000,
  partitions: 12,
};

const columns = [
  ['load', 6],
  ['calls/s'],
  ["release's"],
  ['ratio'],
  ['lowest'],
  ['highest'],
  ['servers µs'],
  ["release's"],
];

export async function release(args) {
  const flags = parseFlags(args, defaults);
  const names = namesIn(flags, 'loads', [...usualLoads, 'scan', 'count', 'large']);
  if (!(flags.seconds > 0 && Number.isInteger(flags.turns) && flags.turns > 0)) {
    throw new Error('--seconds and --turns must be positive');
  }
  const sides = [new Side(flags), new Side(flags, await releasedCheckout(flags))];
  const table = new Table(columns, `Beside ${flags.baseline || flags.release}`);
  const rows = [];
  const warmUps = [];
  try {
    for (const side of sides) await side.start();
    for (const load of names) {
      for (const side of sides) warmUps.push({ row: load, target: side.name, ...(await side.begin(load)) });
      const row = { load, title: allLoads[load].title, ...summaryOf(await takeTurns(sides, flags)) };
      rows.push(row);
      table.row(cellsOf(row));
    }
  } finally {
    for (const side of sides) await side.close();
  }
  printUnsteady(warmUps);
  const summary = new Bars();
  console.log('');
  for (const { load, ratio } of rows) summary.least(`${load}: rate relative to the release`, ratio, ratioMin);
  writeReport(flags, { rows, warmUps, summary: summary.results });
  if (!summary.kept) process.exitCode = 1;
}

async function releasedCheckout({ baseline, release: commit }) {
  if (baseline !== '') return resolve(baseline);
  // A branch could move after its build was cached.
  if (!/^[\da-f]{7,40}$/.test(commit)) throw new Error(`--release takes the hash of a commit, not "${commit}"`);
  await buildOnce(commit);
  return cachedBuild(commit);
}

/** Returns a pair of runs for each turn: this build's, and the release's. */
async function takeTurns(sides, { seconds, turns }) {
  const pairs = [];
  for (let turn = 0; turn < turns; turn += 1) {
    const pair = [];
    for (const at of turn % 2 === 0 ? [0, 1] : [1, 0]) {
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
  const [own, released] = [0, 1].map((at) => ({
    perSecond: median(pairs.map((pair) => pair[at].perSecond)),
    serverCpuMicros: median(pairs.map((pair) => pair[at].serverCpuMicros)),
  }));
  return { own, released, ratio: median(ratios), ratios };
}

function cellsOf({ load, own, released, ratio, ratios }) {
  return [
    load,
    ...[own, released].map(({ perSecond }) => perSecond.toFixed(0)),
    ...[ratio, Math.min(...ratios), Math.max(...ratios)].map((value) => value.toFixed(2)),
    ...[own, released].map(({ serverCpuMicros }) => serverCpuMicros.toFixed(1)),
  ];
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

  /** Resolves to the result of the warm-up. */
  async begin(load) {
    await this.#askNewProcess({ job: 'prepare', name: load });
    return this.#clients.ask({ job: 'warmUp', secondsMax: this.#flags['warm-up'] });
  }

  async run(seconds) {
    const cpuBefore = cpuSeconds(this.pids());
    const { calls, perSecond, failed, errors } = await this.#clients.ask({ job: 'run', seconds });
    if (failed > 0) throw new Error(`${failed} calls failed on ${this.name}: ${errors.join(', ')}`);
    return { perSecond, serverCpuMicros: ((cpuSeconds(this.pids()) - cpuBefore) * 1e6) / calls };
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
    await this.#clients.ask({ library: 'flotilla', urls, checkout: this.#checkout, keys: this.#flags.keys, ...job });
  }
}
