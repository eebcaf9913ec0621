/**
 * Measures the time and memory of a backup and a restore, and the pause of writes.
 *
 *   npm run bench -- backup [--keys 100000,1000000] [--value-bytes 100] [--partitions 12] [--settings JSON]
 *       [--out FILE]
 *
 * For each key count, an empty cluster is filled with batches of 100 puts on 16 connections. `flotilla backup` then
 * runs while four clients keep writing, and `flotilla restore` loads the file into a second empty cluster. Times
 * include the start of the command, and for a restore its verification of the file.
 *
 * Extra memory is the growth of anonymous resident memory: for a node since the step began, and for a command above
 * `flotilla status`. The pause is the slowest put during the whole backup, which includes the put's ordinary latency.
 */
import { once } from 'node:events';
import { statSync } from 'node:fs';
import http from 'node:http';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { bulkLoad } from './lib/bulk-load.js';
import { closedLoop } from './lib/closed-loop.js';
import { LeaderMap } from './lib/partitions.js';
import { makeDirectory, MemoryWatch, residentMemoryMiB, spawnTied, waitAtRest } from './lib/processes.js';
import { Bars, parseFlags, sleep, Table, writeReport } from './lib/report.js';
import { send } from './lib/requests.js';
import { startFlotilla } from './lib/targets.js';

const limits = { extraMiB: 100, pauseMs: 250, restoreShareMin: 0.5, timePerKeyGrowth: 1.5 };
const [batchSize, batchConnections, writers, writerRestMs] = [100, 16, 4, 5];
const launcher = fileURLToPath(new URL('../src/flotilla.js', import.meta.url));
const agent = new http.Agent({ keepAlive: true });

export async function backup(args) {
  const flags = parseFlags(args, { keys: '100000,1000000', 'value-bytes': 100, partitions: 12, settings: '{}' });
  const counts = flags.keys.split(',').map(Number);
  if (!counts.every((count) => Number.isInteger(count) && count > 0)) throw new Error('--keys must list key counts');
  const file = join(makeDirectory('flotilla-backup-'), 'backup.ndjson.gz');
  const table = new Table([['keys', 9], ['step', 12], ['seconds'], ['keys/s', 8], ['node MiB'], ['command MiB']]);
  const runs = [];
  for (const keys of counts) {
    const run = await measure(keys, file, flags);
    for (const [step, { seconds, nodeMiB, commandMiB }] of Object.entries(run.steps)) {
      const memory = [nodeMiB.toFixed(0), commandMiB?.toFixed(0) ?? '-'];
      table.row([keys, step, seconds.toFixed(1), Math.round(keys / seconds), ...memory]);
    }
    runs.push(run);
  }
  agent.destroy();
  const bars = checkGoals(runs);
  writeReport(flags, { runs, bars: bars.results });
  if (!bars.kept) process.exitCode = 1;
}

async function measure(keys, file, flags) {
  const source = await withCluster(flags, async (cluster) => {
    const leaders = await LeaderMap.read(cluster);
    const puts = await watched(cluster, () => putInBatches(cluster, leaders, keys, flags['value-bytes']));
    const idleMiB = (await command(cluster, 'status')).peakMiB;
    await waitAtRest(cluster.nodes.map(({ pid }) => pid));
    const slowestPutMs = await keepWriting(cluster);
    const taken = await watched(cluster, () => command(cluster, 'backup', file));
    return { puts, idleMiB, taken, pauseMs: await slowestPutMs() };
  });
  const restored = await withCluster(flags, async (cluster) => {
    const result = await watched(cluster, () => command(cluster, 'restore', file));
    const partitions = (await cluster.request('GET', '/v1/cluster/partitions')).json();
    const found = partitions.reduce((sum, partition) => sum + partition.keys, 0);
    if (found !== keys + writers) throw new Error(`the restore left ${found} keys, expected ${keys + writers}`);
    return result;
  });
  const { puts, idleMiB, taken, pauseMs } = source;
  const step = ({ seconds, nodeMiB, peakMiB }) => ({ seconds, nodeMiB, commandMiB: Math.max(0, peakMiB - idleMiB) });
  const steps = { 'batched puts': puts, backup: step(taken), restore: step(restored) };
  return { keys, fileBytes: statSync(file).size, pauseMs, steps };
}

async function withCluster({ partitions, settings }, work) {
  const { cluster, close } = await startFlotilla({ partitions, settings: JSON.parse(settings) });
  try {
    await waitAtRest(cluster.nodes.map(({ pid }) => pid));
    return await work(cluster);
  } finally {
    await close();
  }
}

/** Adds the duration, and the largest growth of any node's memory, to the result of `work`. */
async function watched({ nodes }, work) {
  const before = nodes.map(({ pid }) => residentMemoryMiB(pid).own);
  const memory = new MemoryWatch(nodes);
  const startedAt = performance.now();
  const result = await work().finally(() => memory.stop());
  const seconds = (performance.now() - startedAt) / 1000;
  const peaks = memory.stop();
  return {
    ...result,
    seconds,
    nodeMiB: Math.max(...nodes.map(({ nodeId }, at) => peaks.get(nodeId).own - before[at])),
  };
}

async function putInBatches({ nodes }, leaders, count, valueBytes) {
  const keyOf = (number) => `key-${String(number).padStart(9, '0')}`;
  const urls = nodes.map(({ url }) => url);
  await bulkLoad({ leaders, count, keyOf, valueBytes, urls, batchSize, connections: batchConnections });
}

/** Resolves after a warm-up, with a function that stops the writers and returns the slowest put since, in ms. */
async function keepWriting({ nodes }) {
  let [slowestMs, stopped] = [0, false];
  const call = async (at) => {
    const startedAt = performance.now();
    const url = `${nodes[at % nodes.length].url}/v1/kv/writer-${at}?route=forward`;
    const { status } = await send(agent, 'PUT', url, { body: 'x' });
    if (status >= 300) throw new Error(`a put failed with status ${status}`);
    slowestMs = Math.max(slowestMs, performance.now() - startedAt);
    await sleep(writerRestMs);
  };
  const ended = closedLoop({ callers: writers, call, isDone: () => stopped });
  await Promise.race([ended, sleep(1000)]);
  slowestMs = 0;
  return async () => {
    stopped = true;
    await ended;
    return slowestMs;
  };
}

async function command({ nodes }, ...words) {
  const stdio = ['ignore', 'ignore', 'inherit'];
  const child = spawnTied(process.execPath, [launcher, ...words, '--server', nodes[0].url], { stdio });
  const memory = new MemoryWatch([{ nodeId: 'command', pid: child.pid }], 10);
  const [code] = await once(child, 'exit');
  const peakMiB = memory.stop().get('command').own;
  if (code !== 0) throw new Error(`flotilla ${words[0]} exited with code ${code}`);
  return { peakMiB };
}

function checkGoals(runs) {
  const bars = new Bars();
  console.log();
  for (const { keys, pauseMs, steps } of runs) {
    bars.check(`${keys} keys: slowest put during the backup`, pauseMs, limits.pauseMs, ' ms');
    for (const name of ['backup', 'restore']) {
      bars.check(`${keys} keys: ${name}, extra memory of a node`, steps[name].nodeMiB, limits.extraMiB, ' MiB');
      bars.check(`${keys} keys: ${name}, of the command`, steps[name].commandMiB, limits.extraMiB, ' MiB');
    }
    const share = steps['batched puts'].seconds / steps.restore.seconds;
    bars.least(`${keys} keys: speed of restore / batched puts`, share, limits.restoreShareMin);
  }
  const [first, last] = [runs[0], runs.at(-1)];
  for (const name of runs.length > 1 ? ['backup', 'restore'] : []) {
    const growth = last.steps[name].seconds / last.keys / (first.steps[name].seconds / first.keys);
    bars.check(`${name}: time per key, ${last.keys} / ${first.keys} keys`, growth, limits.timePerKeyGrowth);
  }
  return bars;
}
