/**
 * Measures what the split of a large partition costs a steady load.
 *
 *   npm run bench -- split [--gigabytes 1] [--value-bytes 4000] [--callers 32] [--seconds 20] [--settings JSON]
 *       [--out FILE]
 *
 * Fills the only partition of three nodes. The callers of one client then overwrite and read random keys in equal
 * shares. The rate is measured for --seconds after a warm-up of that length, throughout the split including the deletion
 * of the moved rows, and for --seconds that end a minute after it.
 *
 * The pause is the longest time during the split in which no write was acknowledged. Extra memory is the growth of a
 * node's anonymous resident memory over its peak before the split.
 */
import { randomBytes } from 'node:crypto';
import { connect } from '../dist/client/connect.js';
import { bulkLoad } from './lib/bulk-load.js';
import { closedLoop } from './lib/closed-loop.js';
import { LeaderMap } from './lib/partitions.js';
import { MemoryWatch, waitAtRest } from './lib/processes.js';
import { Bars, parseFlags, sleep, Table, writeReport } from './lib/report.js';
import { startFlotilla } from './lib/targets.js';

const goals = { pauseMs: 500, shareDuring: 0.5, extraMiB: 150, shareAfter: 0.9 };
const recoverySeconds = 60;
const keyOf = (number) => `key-${String(number).padStart(9, '0')}`;

export async function split(args) {
  const flags = parseFlags(args, { gigabytes: 1, 'value-bytes': 4000, callers: 32, seconds: 20, settings: '{}' });
  if (!(flags.seconds > 0 && flags.seconds <= recoverySeconds)) throw new Error('--seconds must be from 1 to 60');
  const { cluster, close } = await startFlotilla({ partitions: 'auto', settings: JSON.parse(flags.settings) });
  const store = connect(cluster.nodes.map(({ url }) => url));
  try {
    const [valueBytes, leaders] = [flags['value-bytes'], await LeaderMap.read(cluster)];
    const keys = Math.ceil((flags.gigabytes * 1e9) / valueBytes);
    await bulkLoad({ leaders, count: keys, keyOf, valueBytes });
    await waitAtRest(cluster.nodes.map(({ pid }) => pid));
    const phases = await measure(cluster, store, { keys, valueBytes, ...flags });
    const bars = checkGoals(phases);
    writeReport(flags, { phases, bars: bars.results });
    if (!bars.kept) process.exitCode = 1;
  } finally {
    await store.close();
    await close();
  }
}

async function measure({ nodes }, store, { keys, valueBytes, callers, seconds }) {
  const value = randomBytes(valueBytes);
  const titles = ['seconds', 'calls/s', 'p99 ms', 'longest pause ms', 'failed', 'node MiB'];
  const table = new Table([['phase', 8], ...titles.map((title) => [title])]);
  const during = async (name, work) => {
    let [isDone, failed, pauseMs, writtenAt] = [false, 0, 0, performance.now()];
    const call = async () => {
      const key = keyOf(Math.floor(Math.random() * keys));
      if (Math.random() < 0.5) return void (await store.get(key));
      await store.set(key, value);
      pauseMs = Math.max(pauseMs, performance.now() - writtenAt);
      writtenAt = performance.now();
    };
    const counted = () => call().catch(() => ((failed += 1), false));
    const memory = new MemoryWatch(nodes);
    const load = closedLoop({ callers, call: counted, isDone: () => isDone });
    await work().finally(() => (isDone = true));
    const run = await load;
    const ownMiB = [...memory.stop().values()].map(({ own }) => own);
    const [perSecond, p99Ms] = [run.succeeded / run.seconds, run.histogram.getValueAtPercentile(99) / 1000];
    const figures = [run.seconds, perSecond, p99Ms, pauseMs, failed, Math.max(...ownMiB)];
    table.row([name, ...figures.map((figure) => figure.toFixed(0))]);
    return { seconds: run.seconds, perSecond, p99Ms, pauseMs, failed, ownMiB };
  };
  return {
    warmUp: await during('warm-up', () => sleep(1000 * seconds)),
    before: await during('before', () => sleep(1000 * seconds)),
    split: await during('split', () => splitOnce(store)),
    settling: await during('settling', () => sleep(1000 * (recoverySeconds - seconds))),
    after: await during('after', () => sleep(1000 * seconds)),
  };
}

async function splitOnce({ cluster }) {
  await cluster.splitPartition(1);
  while ((await cluster.partitioning()).splits.length > 0) await sleep(250);
}

function checkGoals({ before, split: during, settling, after }) {
  const bars = new Bars();
  console.log();
  bars.check('failed calls', during.failed + settling.failed + after.failed, 0);
  bars.check('longest pause of writes during the split', during.pauseMs, goals.pauseMs, ' ms');
  bars.least('throughput during the split, relative to before', during.perSecond / before.perSecond, goals.shareDuring);
  const extraMiB = Math.max(...during.ownMiB.map((own, at) => own - before.ownMiB[at]));
  bars.check('extra memory of a node', extraMiB, goals.extraMiB, ' MiB');
  bars.least('throughput a minute later, relative to before', after.perSecond / before.perSecond, goals.shareAfter);
  return bars;
}
