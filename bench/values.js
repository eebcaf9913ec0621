/**
 * Compares puts of large values through a cluster with standalone LevelDB on the same disk.
 *
 *   npm run bench -- values [--value-bytes 262144] [--seconds 20] [--turns 2] [--connections 32] [--keys 1000]
 *       [--settings JSON] [--out FILE]
 *
 * The baseline runs three processes, one per replica, each writing log entries and values to two databases. Cluster
 * and baseline take turns, each starting when both are idle. The result is the ratio of the medians.
 */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { defaults } from '../dist/config/config.js';
import { barChart, readable } from './lib/charts.js';
import { Helper } from './lib/helper.js';
import { cpuSeconds, makeDirectory, removeDirectory, waitAtRest } from './lib/processes.js';
import { PutLoad } from './lib/put-load.js';
import { Bars, median, parseFlags, Table, writeReport } from './lib/report.js';
import { startFlotilla } from './lib/targets.js';

const shareMin = 0.6;
const copies = 3;
const warmUpSeconds = 5;
const restTimeoutMs = 300_000;
const MiB = 2 ** 20;

export async function values(args) {
  const flags = parseFlags(args, {
    'value-bytes': 262_144,
    seconds: 20,
    turns: 2,
    connections: 32,
    keys: 1000,
    settings: '{}',
  });
  const settings = JSON.parse(flags.settings);
  const started = [];
  try {
    const contenders = {
      cluster: await Cluster.start({ ...flags, settings, started }),
      leveldb: await RawCopies.start({ ...flags, settings, started }),
    };
    const pids = () => Object.values(contenders).flatMap((contender) => contender.pids());
    const table = new Table([['turn'], ['target', 8], ['puts/s', 7], ['MiB/s'], ['cpu µs/put'], ['failed']], 'Runs');
    const runs = [];
    for (let turn = 0; turn <= flags.turns; turn += 1) {
      for (const [target, contender] of Object.entries(contenders)) {
        await waitAtRest(pids(), restTimeoutMs);
        const cpuBefore = cpuSeconds(contender.pids());
        const { puts, seconds, failed = {} } = await contender.run(turn === 0 ? warmUpSeconds : flags.seconds);
        if (turn === 0) continue;
        const cpuMicrosPerPut = ((cpuSeconds(contender.pids()) - cpuBefore) / puts) * 1e6;
        const perSecond = puts / seconds;
        const mibPerSecond = (perSecond * flags['value-bytes']) / MiB;
        runs.push({ turn, target, perSecond, mibPerSecond, cpuMicrosPerPut, failed });
        const refused = Object.entries(failed).map(([status, count]) => `${count} x ${status}`);
        table.row([
          turn,
          target,
          perSecond.toFixed(0),
          mibPerSecond.toFixed(0),
          cpuMicrosPerPut.toFixed(0),
          refused.join(', ') || 0,
        ]);
      }
    }
    const of = (target) => median(runs.filter((run) => run.target === target).map(({ perSecond }) => perSecond));
    const summary = new Bars();
    console.log('');
    summary.least('throughput relative to standalone LevelDB', of('cluster') / of('leveldb'), shareMin);
    writeReport(flags, { runs, summary: summary.results }, pageOf(runs, flags));
    if (!summary.kept) process.exitCode = 1;
  } finally {
    for (const each of started) await each.close();
  }
}

class Cluster {
  #target;
  #load;

  static async start({ settings, started, keys, connections, 'value-bytes': valueBytes }) {
    const cluster = new Cluster();
    cluster.#target = await startFlotilla({ settings });
    started.push(cluster);
    const options = { cluster: cluster.#target.cluster, prefix: 'values-', keys, valueBytes, connections };
    cluster.#load = await PutLoad.start(options);
    return cluster;
  }

  pids() {
    return this.#target.pids();
  }

  run(seconds) {
    return this.#load.closedLoop(seconds);
  }

  async close() {
    await this.#load?.stop();
    await this.#target.close();
  }
}

class RawCopies {
  #helpers = [];
  #directory = makeDirectory('flotilla-values-');
  #run;

  static async start({ settings, started, keys, connections: writers, 'value-bytes': valueBytes }) {
    const raw = new RawCopies();
    started.push(raw);
    raw.#run = { keys, writers, valueBytes };
    const storage = JSON.stringify({ ...defaults.storage, ...settings.storage });
    for (let copy = 1; copy <= copies; copy += 1) {
      const directory = join(raw.#directory, String(copy));
      mkdirSync(directory);
      raw.#helpers.push(new Helper('raw-copy.js', [directory, storage]));
    }
    await Promise.all(raw.#helpers.map((helper) => helper.nextMessage()));
    return raw;
  }

  pids() {
    return this.#helpers.map(({ pid }) => pid);
  }

  /** Every copy writes every put, so the result is the mean over the copies. */
  async run(seconds) {
    const results = await Promise.all(this.#helpers.map((helper) => helper.ask({ seconds, ...this.#run })));
    const mean = (name) => results.reduce((sum, result) => sum + result[name], 0) / copies;
    return { puts: mean('puts'), seconds: mean('seconds') };
  }

  async close() {
    for (const helper of this.#helpers) await helper.stop();
    removeDirectory(this.#directory);
  }
}

function pageOf(runs, { 'value-bytes': valueBytes }) {
  const series = [...new Set(runs.map(({ target }) => target))];
  const turns = [...new Set(runs.map(({ turn }) => turn))];
  const plot = (title, unit, figure) => {
    const groups = turns.map((turn) => ({
      name: `turn ${turn}`,
      bars: runs.filter((run) => run.turn === turn).map((run) => ({ series: run.target, value: run[figure] })),
    }));
    return barChart({ title, unit, series, groups });
  };
  return {
    title: `Values of ${readable(valueBytes / 1024)} KiB`,
    sections: [
      {
        note: 'A three-node cluster and standalone LevelDB, each writing three copies to the same disk.',
        plots: [
          plot('Throughput', 'MiB of values a second; higher is better', 'mibPerSecond'),
          plot('CPU time', 'µs per put, all processes; lower is better', 'cpuMicrosPerPut'),
        ],
      },
    ],
  };
}
