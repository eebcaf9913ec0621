/**
 * Measures the time and memory that counting keys takes.
 *
 *   npm run bench -- count [--keys 1000000] [--value-bytes 100] [--partitions 12] [--repeats 3] [--out FILE]
 *
 * Counts a tenth, a half and all of the keys through the client library. The targets are a time per key that does not
 * grow with the size, and under 50 MiB of added memory on every node. Exits with 1 if one is missed.
 */
import { connect } from '../dist/client/connect.js';
import { bulkLoad } from './lib/bulk-load.js';
import { LeaderMap } from './lib/partitions.js';
import { MemoryWatch, waitAtRest } from './lib/processes.js';
import { Bars, median, parseFlags, Table, writeReport } from './lib/report.js';
import { startFlotilla } from './lib/targets.js';

const addedMiBMax = 50;
/** The time per key for all keys, divided by that for a tenth of them. */
const slowdownMax = 1.5;

export async function count(args) {
  const flags = parseFlags(args, { keys: 1_000_000, 'value-bytes': 100, partitions: 12, repeats: 3 });
  if (!(flags.keys >= 10 && flags.repeats >= 1))
    throw new Error('--keys must be at least 10, and --repeats at least 1');
  const { cluster, close } = await startFlotilla({ partitions: flags.partitions });
  const store = connect(cluster.nodes[0].url);
  try {
    const keyOf = (i) => `count/${String(i).padStart(10, '0')}`;
    const leaders = await LeaderMap.read(cluster);
    const { seconds } = await bulkLoad({ leaders, count: flags.keys, keyOf, valueBytes: flags['value-bytes'] });
    console.log(`${flags.keys} keys loaded in ${seconds.toFixed(1)} s`);
    await waitAtRest(cluster.nodes.map(({ pid }) => pid));
    const before = new MemoryWatch(cluster.nodes).stop();
    const memory = new MemoryWatch(cluster.nodes);
    const table = new Table([['keys', 10], ['median ms'], ['µs/key']], 'Counts');
    const runs = [];
    let peaks;
    try {
      for (const keys of [0.1, 0.5, 1].map((share) => Math.floor(share * flags.keys))) {
        const times = [];
        for (let i = 0; i < flags.repeats; i += 1) times.push(await timeCount(store, keyOf(keys), keys));
        const run = { keys, medianMs: median(times), microsPerKey: (1000 * median(times)) / keys };
        runs.push(run);
        table.row([String(keys), run.medianMs.toFixed(0), run.microsPerKey.toFixed(2)]);
      }
    } finally {
      peaks = memory.stop();
    }
    const summary = new Bars();
    const slowdown = runs.at(-1).microsPerKey / runs[0].microsPerKey;
    summary.check('time per key, all keys against a tenth', slowdown, slowdownMax, ' times');
    const addedMiB = Math.max(...[...peaks].map(([nodeId, { own }]) => own - before.get(nodeId).own));
    summary.check('most memory added to a node', addedMiB, addedMiBMax, ' MiB');
    writeReport(flags, { runs, summary: summary.results });
    if (!summary.kept) process.exitCode = 1;
  } finally {
    await store.close();
    await close();
  }
}

/** Checks the result, and returns the milliseconds that it took. */
async function timeCount(store, end, expected) {
  const startedAt = performance.now();
  const found = await store.count('count/', { end });
  if (found !== expected) throw new Error(`counted ${found} keys, expected ${expected}`);
  return performance.now() - startedAt;
}
