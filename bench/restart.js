/**
 * Measures how long a killed node with a large state and full logs takes to serve again.
 *
 *   npm run bench -- restart [--keys 1000000] [--value-bytes 256] [--rounds 9] [--partitions 12] [--settings JSON]
 *       [--out FILE]
 *
 * Loads the keys and fills each log to its retention limit. Each round waits until the nodes are idle, then kills one
 * and restarts it. Times count from process start to the `ready` line, to the first linearizable read, and to a read
 * of every partition. The page cache is usually warm.
 */
import { join } from 'node:path';
import { defaults } from '../dist/config/config.js';
import { bulkLoad } from './lib/bulk-load.js';
import { LeaderMap, keysIn, partitionsWithLeaders } from './lib/partitions.js';
import { directoryBytes } from './lib/processes.js';
import { median, parseFlags, Table, writeReport } from './lib/report.js';
import { killAndRevive } from './lib/revival.js';
import { startFlotilla } from './lib/targets.js';

const MiB = 2 ** 20;
/** Writes more than the retention limit, because keys are not spread evenly over the partitions. */
const fillSurplus = 1.2;

export async function restart(args) {
  const flags = parseFlags(args, {
    keys: 1_000_000,
    'value-bytes': 256,
    rounds: 9,
    partitions: 12,
    settings: '{}',
  });
  const settings = JSON.parse(flags.settings);
  const { cluster, close } = await startFlotilla({ partitions: flags.partitions, settings });
  try {
    const leaders = await LeaderMap.read(cluster);
    await load('keys', { leaders, count: flags.keys, valueBytes: flags['value-bytes'], keyOf: (i) => `restart-${i}` });
    const kept = { ...defaults.raft, ...settings.raft };
    await load('log entries', {
      leaders,
      count: Math.ceil(kept.logKeepEntries * flags.partitions * fillSurplus),
      valueBytes: Math.ceil(kept.logKeepBytes / kept.logKeepEntries),
      keyOf: (i) => `fill-${i % 10_000}`,
    });
    const sizes = Object.fromEntries(
      ['log', 'state'].map((name) => [name, directoryBytes(join(cluster.nodes[0].dataDir, name)) / MiB]),
    );
    console.log(`log ${sizes.log.toFixed(0)} MiB, state ${sizes.state.toFixed(0)} MiB on disk\n`);
    const partitions = await partitionsWithLeaders(cluster);
    const keys = partitions.map(({ id }) => keysIn(partitions, [id], { count: 1, prefix: 'restart' })[0]);
    const rounds = await runRounds({ cluster, keys, count: flags.rounds });
    const summary = summarize(rounds);
    writeReport(flags, { sizesMiB: sizes, summary, rounds });
  } finally {
    await close();
  }
}

async function load(what, options) {
  const { seconds } = await bulkLoad({ singlePuts: true, ...options });
  const rate = Math.round(options.count / seconds);
  console.log(`${options.count} ${what} of ${options.valueBytes} bytes in ${seconds.toFixed(1)} s, ${rate}/s`);
}

async function runRounds({ cluster, keys, count }) {
  const table = new Table([
    ['round'],
    ['node'],
    ['ready', 9],
    ['first read', 10],
    ['every partition', 15],
    ['caught up', 10],
  ]);
  const rounds = [];
  for (let round = 1; round <= count; round += 1) {
    const victim = cluster.nodes[(round - 1) % cluster.nodes.length];
    const result = await killAndRevive({ cluster, victim, keys });
    rounds.push(result);
    table.row([round, victim.nodeId, ...times(result)]);
  }
  const summary = summarize(rounds);
  console.log('');
  const totals = new Table([
    ['', 6],
    ['ready', 9],
    ['first read', 10],
    ['every partition', 15],
    ['caught up', 10],
  ]);
  for (const name of ['median', 'worst']) totals.row([name, ...times(summary[name])]);
  return rounds;
}

const measured = ['readyMs', 'firstReadMs', 'everyPartitionMs', 'caughtUpMs'];

function times(result) {
  return measured.map((name) => `${result[name].toFixed(0)} ms`);
}

function summarize(rounds) {
  const of = (choose) => Object.fromEntries(measured.map((name) => [name, choose(rounds.map((round) => round[name]))]));
  return { median: of(median), worst: of((values) => Math.max(...values)) };
}
