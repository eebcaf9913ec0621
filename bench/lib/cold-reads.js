/** `capacity --cold`: the latency of a cached key while other callers read data that the kernel has not cached. */
import { spawn } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'hdr-histogram-js';
import { startCluster } from '../../dist/testing/cluster.js';
import { bulkLoad } from './bulk-load.js';
import { closedLoop } from './closed-loop.js';
import { ConnectionPool } from './connection-pool.js';
import { LeaderMap, partitionsWithLeaders, sumOfTerms } from './partitions.js';
import { cpuSeconds, readBytes, waitAtRest } from './processes.js';
import { Bars, sleep, Table, writeReport } from './report.js';
import { numberedKey, numberedKeyEncoder } from './wire.js';

const bars = { cachedP99Ms: 10, elections: 0 };
const prefix = 'capacity-';
const restTimeoutMs = 900_000;
const cachedPauseMs = 2;
const retryPauseMs = 20;

/** Evicts the tables in its arguments once a second, until its input closes. Node.js has no `posix_fadvise`. */
const evictor = `
import contextlib, glob, os, select, sys
while True:
    for directory in sys.argv[1:]:
        for name in glob.glob(glob.escape(directory) + '/*.ldb'):
            with contextlib.suppress(FileNotFoundError), open(name, 'rb', buffering=0) as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    print(flush=True)
    if select.select([sys.stdin], [], [], 1)[0]: break
`;

export async function coldReads({ gigabytes, settings, flags }) {
  const { nodes, partitions, 'value-bytes': valueBytes, 'data-root': dataRoot } = flags;
  const keys = Math.round((gigabytes * 1e9) / (valueBytes + Buffer.byteLength(numberedKey(prefix, 0))));
  const cluster = await startCluster({
    nodes,
    partitions,
    settings,
    timeoutMs: restTimeoutMs,
    ...(dataRoot && { dataRoot }),
  });
  let result;
  try {
    await loadOnce(cluster, { keys, valueBytes, nodes, partitions });
    // After a restart, this also waits for the header cache to fill.
    await waitAtRest(pidsOf(cluster), restTimeoutMs);
    result = await whileEvicting(cluster, () => measure(cluster, { keys, ...flags }));
  } finally {
    await cluster.close();
  }
  const { cold, cached, elections } = result;
  const titles = [
    'data GB',
    'nodes',
    'cold gets/s',
    'p99 ms',
    'cpu µs',
    'read KiB',
    'on loop',
    'prefetched',
    'retried',
  ];
  new Table([...titles, 'cached p50 ms', 'p99 ms', 'max ms', 'elections'].map((title) => [title])).row([
    gigabytes,
    nodes,
    cold.perSecond.toFixed(0),
    cold.p99Ms.toFixed(1),
    cold.cpuMicros.toFixed(0),
    cold.readKiB.toFixed(0),
    cold.loopReadKiB.toFixed(1),
    `${(100 * cold.prefetchedShare).toFixed(0)}%`,
    result.retried,
    ...[cached.p50Ms, cached.p99Ms, cached.maxMs].map((ms) => ms.toFixed(1)),
    elections,
  ]);
  const summary = new Bars();
  summary.check('p99 of a get of a cached key', cached.p99Ms, bars.cachedP99Ms, ' ms');
  summary.check('elections', elections, bars.elections);
  writeReport(flags, { gigabytes, keys, ...result, summary: summary.results });
  if (!summary.kept) process.exitCode = 1;
}

/** Skips the load if an earlier run has completed the same one in this directory. */
async function loadOnce(cluster, load) {
  const marker = join(cluster.dataRoot, 'loaded.json');
  if (existsSync(marker) && readFileSync(marker, 'utf8') === JSON.stringify(load)) return;
  const leaders = await LeaderMap.read(cluster);
  const keyOf = (i) => numberedKey(prefix, i);
  const { seconds } = await bulkLoad({ leaders, count: load.keys, keyOf, valueBytes: load.valueBytes });
  writeFileSync(marker, JSON.stringify(load));
  console.log(`loaded ${load.keys} keys in ${seconds.toFixed(0)} s`);
}

async function whileEvicting(cluster, run) {
  const directories = cluster.nodes.map(({ dataDir }) => join(dataDir, 'state'));
  const child = spawn('python3', ['-c', evictor, ...directories], { stdio: ['pipe', 'pipe', 'inherit'] });
  const ended = new Promise((_, reject) => {
    child.once('error', reject).once('exit', () => reject(new Error('the process that evicts the tables has ended')));
  });
  const evicted = new Promise((resolve) => child.stdout.on('data', resolve));
  try {
    return await Promise.race([ended, evicted.then(run)]);
  } finally {
    child.kill();
  }
}

/** There is no warm-up for the cold keys: the figures include the time until a node starts to prefetch. */
async function measure(cluster, { keys, connections, seconds }) {
  const leaders = await LeaderMap.read(cluster);
  const [coldGets, cachedGets] = [getter(leaders, connections), getter(leaders, 1)];
  try {
    await closedLoop({ callers: 1, call: () => cachedGets.get(0), seconds: 3 });
    const before = await totals(cluster);
    const cached = build();
    const getCached = async () => {
      const startedAt = performance.now();
      await cachedGets.get(0);
      cached.recordValue(Math.round((performance.now() - startedAt) * 1000));
      await sleep(cachedPauseMs);
    };
    const [{ histogram, succeeded }] = await Promise.all([
      closedLoop({ callers: connections, call: () => coldGets.get(Math.floor(Math.random() * keys)), seconds }),
      closedLoop({ callers: 1, call: getCached, seconds }),
    ]);
    const after = await totals(cluster);
    const perGet = (name) => (after[name] - before[name]) / succeeded;
    const ms = (latencies, percentile) => latencies.getValueAtPercentile(percentile) / 1000;
    return {
      cold: {
        perSecond: succeeded / seconds,
        p99Ms: ms(histogram, 99),
        cpuMicros: perGet('cpuSeconds') * 1e6,
        readKiB: perGet('readBytes') / 1024,
        loopReadKiB: perGet('loopReadBytes') / 1024,
        prefetchedShare: perGet('prefetches'),
      },
      cached: { p50Ms: ms(cached, 50), p99Ms: ms(cached, 99), maxMs: ms(cached, 100) },
      elections: after.terms - before.terms,
      retried: coldGets.retried + cachedGets.retried,
    };
  } finally {
    coldGets.close();
    cachedGets.close();
  }
}

/** Sends each get to its key's leader, and retries it after a change of leader or a refusal. */
function getter(leaders, connections) {
  const pools = new Map();
  const poolAt = (url) => {
    const createEncoder = () => numberedKeyEncoder({ url, method: 'GET', prefix });
    if (!pools.has(url)) pools.set(url, new ConnectionPool({ url, connections, createEncoder }));
    return pools.get(url);
  };
  return {
    retried: 0,
    async get(number) {
      for (;;) {
        const status = await poolAt(leaders.urlOf(numberedKey(prefix, number))).request(number);
        if (status === 200) return;
        if (![307, 429, 503].includes(status))
          throw new Error(`a GET ${status ? `got status ${status}` : 'lost its connection'}`);
        this.retried += 1;
        await sleep(retryPauseMs);
        await leaders.refresh();
      }
    },
    close: () => pools.forEach((pool) => pool.close()),
  };
}

async function totals(cluster) {
  let prefetches = 0;
  for (const node of cluster.nodes) {
    const metrics = (await cluster.request('GET', '/metrics', { node })).text();
    prefetches += Number(/^flotilla_storage_prefetches_total\{.*outcome="done".*\} (\d+)/m.exec(metrics)?.[1] ?? 0);
  }
  const pids = pidsOf(cluster);
  const terms = sumOfTerms(await partitionsWithLeaders(cluster));
  // The main thread, which runs the event loop, has the id of its process.
  const loopReadBytes = readBytes(pids.map((pid) => `${pid}/task/${pid}`));
  return { prefetches, terms, cpuSeconds: cpuSeconds(pids), readBytes: readBytes(pids), loopReadBytes };
}

function pidsOf(cluster) {
  return cluster.nodes.map(({ pid }) => pid);
}
