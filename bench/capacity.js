/**
 * Measures how one node's speed and memory change as its data grows.
 *
 *   npm run bench -- capacity [--gigabytes 1,10] [--value-bytes 4000] [--seconds 30] [--connections 32]
 *       [--partitions 12] [--write-buffer-mib 24] [--settings JSON] [--out FILE]
 *       [--cold [--nodes 3] [--data-root DIR]]
 *
 * Loads keys up to each size in turn. It then overwrites random keys for --seconds, after a warm-up of half that time,
 * waits for compaction to end, and reads random keys in the same way. Nearly all reads miss the node's caches, but the
 * kernel may cache the files. "written" is the bytes written to disk per byte put, including the log and that
 * compaction.
 *
 * With --cold, it loads the last size into each of --nodes nodes. It then reads random keys for --seconds while it
 * evicts the tables from the page cache every second, which needs python3. It reports the latency of one more caller's
 * gets of a cached key, and the elections. "read KiB" is the disk read per cold get, and "on loop" the part of it that
 * blocked an event loop. The kernel does not evict mapped pages, so a node's first 1,000 tables (2 GB) become cached as
 * they are read, which a restart does at once. --data-root keeps the data for the next run with the same size, nodes
 * and partitions.
 */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { startCluster } from '../dist/testing/cluster.js';
import { bulkLoad } from './lib/bulk-load.js';
import { closedLoop } from './lib/closed-loop.js';
import { coldReads } from './lib/cold-reads.js';
import { ConnectionPool } from './lib/connection-pool.js';
import { LeaderMap } from './lib/partitions.js';
import { cpuSeconds, directoryBytes, MemoryWatch, waitAtRest, writtenBytes } from './lib/processes.js';
import { Bars, parseFlags, sleep, Table, writeReport } from './lib/report.js';
import { numberedKey, numberedKeyEncoder } from './lib/wire.js';

const bars = { slowdown: 2, memoryMB: 1000 };
const prefix = 'capacity-';
const restTimeoutMs = 900_000;
const refusedPauseMs = 20;

export async function capacity(args) {
  const flags = parseFlags(args, {
    gigabytes: '1,10',
    'value-bytes': 4000,
    seconds: 30,
    connections: 32,
    partitions: 12,
    'write-buffer-mib': 24,
    settings: '{}',
    cold: false,
    nodes: 3,
    'data-root': '',
  });
  const sizes = flags.gigabytes.split(',').map(Number);
  if (!sizes.every((size, i) => size > (sizes[i - 1] ?? 0))) throw new Error('--gigabytes must be ascending numbers');
  const settings = JSON.parse(flags.settings);
  settings.storage = { writeBufferBytes: flags['write-buffer-mib'] * 2 ** 20, ...settings.storage };
  if (flags.cold) return coldReads({ gigabytes: sizes.at(-1), settings, flags });
  const cluster = await startCluster({ nodes: 1, replicationFactor: 1, partitions: flags.partitions, settings });
  const titles = [
    'data GB',
    'tables',
    'disk GB',
    'memory MB',
    ...['gets/s', 'puts/s'].flatMap((rate) => [rate, 'p99 ms', 'cpu µs']),
  ];
  const table = new Table([['keys', 9], ...[...titles, 'written', 'refused', 'load MB/s'].map((title) => [title])]);
  const stages = [];
  try {
    for (const gigabytes of sizes) {
      stages.push(await measureAt(cluster, { gigabytes, first: stages.at(-1)?.keys ?? 0, flags }));
      table.row(rowOf(stages.at(-1)));
    }
  } finally {
    await cluster.close();
  }
  const summary = new Bars();
  for (const kind of ['gets', 'puts']) {
    const slowdown = stages[0][kind].perSecond / stages.at(-1)[kind].perSecond;
    summary.check(`slowdown of ${kind} from ${sizes[0]} to ${sizes.at(-1)} GB`, slowdown, bars.slowdown);
  }
  summary.check('peak anonymous memory', Math.max(...stages.map(({ memoryMB }) => memoryMB)), bars.memoryMB, ' MB');
  writeReport(flags, { stages, summary: summary.results });
  if (!summary.kept) process.exitCode = 1;
}

/** `first` is the number of keys that are already stored. */
async function measureAt(cluster, { gigabytes, first, flags }) {
  const { 'value-bytes': valueBytes, seconds, connections } = flags;
  const [{ nodeId, url, pid, dataDir }] = cluster.nodes;
  const recordBytes = valueBytes + Buffer.byteLength(numberedKey(prefix, 0));
  const keys = Math.round((gigabytes * 1e9) / recordBytes);
  const load = { url, pid, keys, valueBytes, connections, seconds };
  const memory = new MemoryWatch(cluster.nodes, 100);
  try {
    const leaders = await LeaderMap.read(cluster);
    const keyOf = (i) => numberedKey(prefix, i);
    const { seconds: loadSeconds } = await bulkLoad({ leaders, first, count: keys, keyOf, valueBytes });
    await waitAtRest([pid], restTimeoutMs);
    const writtenBefore = writtenBytes([pid]);
    const puts = await measureRandomKeys('PUT', load);
    await waitAtRest([pid], restTimeoutMs);
    const writtenTimes = (writtenBytes([pid]) - writtenBefore) / (puts.done * recordBytes);
    const gets = await measureRandomKeys('GET', load);
    return {
      gigabytes,
      keys,
      tables: readdirSync(join(dataDir, 'state')).filter((name) => name.endsWith('.ldb')).length,
      diskGB: (directoryBytes(join(dataDir, 'state')) + directoryBytes(join(dataDir, 'log'))) / 1e9,
      memoryMB: (memory.stop().get(nodeId).own * 2 ** 20) / 1e6,
      gets,
      puts,
      writtenTimes,
      loadMBPerSecond: ((keys - first) * recordBytes) / 1e6 / loadSeconds,
    };
  } finally {
    memory.stop();
  }
}

/** `done` includes the warm-up. Rejects at any status but success and 429. */
async function measureRandomKeys(method, { url, pid, keys, valueBytes, connections, seconds }) {
  const createEncoder = () => numberedKeyEncoder({ url, method, prefix, valueBytes });
  const pool = new ConnectionPool({ url, connections, createEncoder });
  const warmUpSeconds = seconds / 2;
  let [cpuBefore, refused] = [undefined, 0];
  setTimeout(() => (cpuBefore = cpuSeconds([pid])), warmUpSeconds * 1000).unref();
  const call = async () => {
    const status = await pool.request(Math.floor(Math.random() * keys));
    if (status === 200) return true;
    if (status !== 429) throw new Error(`a ${method} ${status ? `got status ${status}` : 'lost its connection'}`);
    refused += 1;
    await sleep(refusedPauseMs);
    return false;
  };
  const run = closedLoop({ callers: connections, call, warmUpSeconds, seconds, ignoreLateCalls: true });
  const { histogram, succeeded } = await run.finally(() => pool.close());
  const p99Ms = histogram.getValueAtPercentile(99) / 1000;
  const cpuMicros = ((cpuSeconds([pid]) - cpuBefore) * 1e6) / histogram.totalCount;
  return { perSecond: histogram.totalCount / seconds, p99Ms, cpuMicros, refused, done: succeeded };
}

function rowOf({ gigabytes, keys, tables, diskGB, memoryMB, gets, puts, writtenTimes, loadMBPerSecond }) {
  return [
    keys,
    gigabytes,
    tables,
    diskGB.toFixed(1),
    memoryMB.toFixed(0),
    ...[gets, puts].flatMap(({ perSecond, p99Ms, cpuMicros }) => [
      perSecond.toFixed(0),
      p99Ms.toFixed(1),
      cpuMicros.toFixed(0),
    ]),
    `${writtenTimes.toFixed(1)}x`,
    gets.refused + puts.refused,
    loadMBPerSecond.toFixed(0),
  ];
}
