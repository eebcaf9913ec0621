/** Three filled nodes under a closed-loop load that adds no keys. `split` and `join` measure it phase by phase. */
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { clearInterval } from 'node:timers';
import { connect } from '../../dist/client/connect.js';
import { bulkLoad } from './bulk-load.js';
import { closedLoop } from './closed-loop.js';
import { LeaderMap } from './partitions.js';
import { directoryBytes, MemoryWatch, waitAtRest } from './processes.js';
import { Table } from './report.js';
import { startFlotilla } from './targets.js';

const diskSampleMs = 500;
const keyOf = (number) => `key-${String(number).padStart(9, '0')}`;
const titles = ['seconds', 'calls/s', 'p99 ms', 'longest pause ms', 'failed', 'node MiB', 'disk MiB', 'peak disk MiB'];

/** Starts a cluster, stores `bytes` in it, and resolves to what `use(load)` resolves to. Then removes the cluster. */
export async function withSteadyLoad({ partitions, settings, bytes, ...options }, use) {
  const { cluster, close } = await startFlotilla({ partitions, settings });
  const { valueBytes } = options;
  const keys = Math.ceil(bytes / valueBytes);
  const load = new SteadyLoad(cluster, { keys, ...options });
  try {
    await bulkLoad({ leaders: await LeaderMap.read(cluster), count: keys, keyOf, valueBytes });
    await load.rest();
    return await use(load);
  } finally {
    await load.store.close();
    await close();
  }
}

class SteadyLoad {
  #options;
  #table;

  constructor(cluster, options) {
    this.cluster = cluster;
    this.store = connect(cluster.nodes.map(({ url }) => url));
    this.#options = options;
    this.#table = new Table([['phase', 13], ...titles.map((title) => [title])], options.caption);
  }

  rest() {
    return waitAtRest(this.cluster.nodes.map(({ pid }) => pid));
  }

  /** Like `during`, but also measures the nodes' memory and directories, and prints a row. */
  async phase(name, work) {
    const { nodes } = this.cluster;
    const memory = new MemoryWatch(nodes);
    const samples = [];
    const sample = () => samples.push(largestDirectory(nodes));
    const timer = setInterval(sample, diskSampleMs);
    let ownMiB;
    const calls = await this.during(work).finally(() => {
      clearInterval(timer);
      ownMiB = [...memory.stop().values()].map(({ own }) => own);
    });
    sample();
    const diskMiB = { ...samples.at(-1), peak: Math.max(...samples.map(({ total }) => total)) };
    const { seconds, perSecond, p99Ms, pauseMs, failed } = calls;
    const figures = [seconds, perSecond, p99Ms, pauseMs, failed, Math.max(...ownMiB), diskMiB.total, diskMiB.peak];
    this.#table.row([name, ...figures.map((figure) => figure.toFixed(0))]);
    return { ...calls, ownMiB, diskMiB };
  }

  /** Calls on random keys until `work()` resolves. `failures` counts the failed calls by their error code. */
  async during(work) {
    const { keys, valueBytes, callers, readShare } = this.#options;
    const value = randomBytes(valueBytes);
    const startedAt = performance.now();
    const seen = { pauseMs: 0, failed: 0, failures: {} };
    let writtenAt = startedAt;
    let isDone = false;
    const call = async () => {
      const key = keyOf(Math.floor(Math.random() * keys));
      if (Math.random() < readShare) return void (await this.store.get(key));
      await this.store.set(key, value);
      seen.pauseMs = Math.max(seen.pauseMs, performance.now() - writtenAt);
      writtenAt = performance.now();
    };
    const countFailure = ({ code }) => {
      seen.failed += 1;
      seen.failures[code] = (seen.failures[code] ?? 0) + 1;
      return false;
    };
    const load = closedLoop({ callers, call: () => call().catch(countFailure), isDone: () => isDone });
    await work().finally(() => (isDone = true));
    const { succeeded, histogram } = await load;
    const seconds = (performance.now() - startedAt) / 1000;
    return { seconds, perSecond: succeeded / seconds, p99Ms: histogram.getValueAtPercentile(99) / 1000, ...seen };
  }
}

/** The size of the largest data directory and of its two databases, in MiB. */
function largestDirectory(nodes) {
  const sizes = nodes.map(({ dataDir }) => {
    const [log, state] = ['log', 'state'].map((name) => directoryBytes(join(dataDir, name)) / 2 ** 20);
    return { log, state, total: log + state };
  });
  return sizes.toSorted((one, other) => other.total - one.total)[0];
}
