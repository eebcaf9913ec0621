/**
 * Measures the cost of idle partitions.
 *
 *   npm run bench -- idle [--partitions 256] [--settle 10] [--seconds 30] [--turns 4] [--load-seconds 20]
 *       [--warm-up 10] [--connections 64] [--keys 12000] [--value-bytes 256] [--settings JSON] [--out FILE]
 *
 * First measures each node's CPU use without load, with --partitions and with one partition. Then compares put
 * throughput to 12 partitions with and without idle partitions beside them. Each turn runs alone on a new, warmed-up
 * cluster. A failed request or leader change invalidates a turn. --turns 0 skips the throughput comparison, which
 * needs wrk.
 */
import { keysIn, partitionsWithLeaders } from './lib/partitions.js';
import { cpuSeconds, residentMemoryMiB } from './lib/processes.js';
import { median, parseFlags, sleep, Table, writeReport } from './lib/report.js';
import { startFlotilla } from './lib/targets.js';
import { percentile, runWrk, wrkAvailable } from './lib/wrk.js';

const busyPartitions = 12;

export async function idle(args) {
  const flags = parseFlags(args, {
    partitions: 256,
    settle: 10,
    seconds: 30,
    turns: 4,
    'load-seconds': 20,
    'warm-up': 10,
    connections: 64,
    keys: 12_000,
    'value-bytes': 256,
    settings: '{}',
  });
  if (flags.turns > 0 && !wrkAvailable()) throw new Error('wrk is not on the PATH: install it, or pass --turns 0');
  const idleRuns = [];
  const idleTable = new Table([['partitions'], ['node'], ['CPU', 16], ['memory', 8]]);
  for (const partitions of [flags.partitions, 1]) {
    const run = await measureIdle(partitions, flags);
    idleRuns.push(run);
    for (const { node, percent, residentMiB } of run.nodes) {
      idleTable.row([partitions, node, `${percent.toFixed(2)} % of a core`, `${residentMiB.toFixed(0)} MiB`]);
    }
  }
  const turns = flags.turns > 0 ? await measureThroughput(flags) : [];
  writeReport(flags, { idle: idleRuns, turns, ratio: turns.length > 0 ? ratioOf(turns, flags) : undefined });
}

async function measureIdle(partitions, { settle, seconds, settings }) {
  const { cluster, close } = await startFlotilla({ partitions, settings: JSON.parse(settings) });
  try {
    await sleep(settle * 1000);
    const startedAt = performance.now();
    const before = cluster.nodes.map(({ pid }) => cpuSeconds([pid]));
    await sleep(seconds * 1000);
    const elapsed = (performance.now() - startedAt) / 1000;
    const nodes = cluster.nodes.map(({ nodeId, pid }, i) => {
      const { own, mapped } = residentMemoryMiB(pid);
      const percent = ((cpuSeconds([pid]) - before[i]) / elapsed) * 100;
      return { node: nodeId, percent, residentMiB: own + mapped };
    });
    return { partitions, nodes };
  } finally {
    await close();
  }
}

async function measureThroughput(flags) {
  console.log('');
  const table = new Table([['turn'], ['partitions'], ['busy'], ['puts', 9], ['p50', 9], ['p99', 9], ['CPU', 13]]);
  const turns = [];
  for (let turn = 1; turn <= flags.turns; turn += 1) {
    // A B, B A: the machine's speed drifts.
    const order = [busyPartitions, flags.partitions];
    for (const partitions of turn % 2 === 1 ? order : order.toReversed()) {
      const result = await measureLoad(partitions, flags);
      turns.push({ turn, ...result });
      const { perSecond, p50Ms, p99Ms, cpuMicrosPerPut } = result;
      table.row([
        turn,
        partitions,
        busyPartitions,
        `${perSecond.toFixed(0)}/s`,
        ...[p50Ms, p99Ms].map((ms) => `${ms.toFixed(1)} ms`),
        `${cpuMicrosPerPut.toFixed(0)} µs/put`,
      ]);
    }
  }
  const ratio = ratioOf(turns, flags);
  console.log(
    `\n${busyPartitions} busy partitions out of ${flags.partitions}, relative to ${busyPartitions} alone: ${ratio.toFixed(3)} times the throughput`,
  );
  return turns;
}

async function measureLoad(partitions, flags) {
  const target = await startFlotilla({ partitions, settings: JSON.parse(flags.settings) });
  try {
    const servers = await busyServers(target.cluster, flags.keys);
    const { connections, 'value-bytes': valueBytes } = flags;
    const load = { target: 'flotilla', operation: 'put', servers, connections, valueBytes };
    if (flags['warm-up'] > 0) await runWrk({ ...load, seconds: flags['warm-up'] });
    const leadership = await target.leadership();
    const before = cpuSeconds(target.pids());
    const result = await runWrk({ ...load, seconds: flags['load-seconds'] });
    const cpu = cpuSeconds(target.pids()) - before;
    const failures = Object.entries(result.errors).filter(([, count]) => count > 0);
    if (failures.length > 0) throw new Error(`invalid turn: ${JSON.stringify(Object.fromEntries(failures))}`);
    if ((await target.leadership()) !== leadership) throw new Error('invalid turn: a leader changed');
    return {
      partitions,
      perSecond: result.requests / result.seconds,
      p50Ms: percentile(result.histogram, 0.5) / 1000,
      p99Ms: percentile(result.histogram, 0.99) / 1000,
      cpuMicrosPerPut: (cpu / result.requests) * 1e6,
    };
  } finally {
    await target.close();
  }
}

/** Gives each node the same number of busy partitions and of keys. */
async function busyServers(cluster, keys) {
  const partitions = await partitionsWithLeaders(cluster);
  const share = busyPartitions / cluster.nodes.length;
  return cluster.nodes.map(({ nodeId, url }) => {
    const led = partitions.filter(({ leader }) => leader === nodeId).map(({ id }) => id);
    if (led.length < share)
      throw new Error(`${nodeId} leads ${led.length} partitions, but the benchmark needs ${share}`);
    const count = Math.ceil(keys / cluster.nodes.length);
    return { url, keys: keysIn(partitions, led.slice(0, share), { count, prefix: 'idle' }) };
  });
}

function ratioOf(turns, { partitions }) {
  const speeds = (count) => turns.filter((turn) => turn.partitions === count).map(({ perSecond }) => perSecond);
  return median(speeds(partitions)) / median(speeds(busyPartitions));
}
