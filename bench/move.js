/**
 * Measures write latency and memory while a large partition moves to another node.
 *
 *   npm run bench -- move [--mib 1024] [--value-bytes 65536] [--rate 500] [--foreground-bytes 256] [--seconds 20]
 *       [--partitions 12] [--settings JSON] [--out FILE]
 *
 * In a warmed-up four-node cluster, one partition is filled with --mib of values and one of its followers is drained.
 * Puts go to all partitions at a fixed rate, from --seconds before the drain until --seconds after it. Latency counts
 * from the scheduled send time. Memory is the peak of each phase, shown as anonymous + file-mapped.
 */
import { bulkLoad } from './lib/bulk-load.js';
import { changeCluster, Moves } from './lib/membership.js';
import { PacedLoad } from './lib/paced.js';
import { keysIn, LeaderMap, partitionsWithLeaders } from './lib/partitions.js';
import { Phases } from './lib/phases.js';
import { MemoryWatch, waitAtRest } from './lib/processes.js';
import { Bars, parseFlags, sleep, writeReport } from './lib/report.js';
import { startFlotilla } from './lib/targets.js';

const bars = { p99Ratio: 2, extraMiB: 64, failed: 0 };
/** Time under the foreground load for V8 to optimize the measured code. */
const warmUpMs = 10_000;
/** The warm-up writes about as much as the young generations of the four nodes' heaps can hold. */
const [warmUpMiB, warmUpKeys] = [256, 64];

export async function move(args) {
  const flags = parseFlags(args, {
    mib: 1024,
    'value-bytes': 65_536,
    rate: 500,
    'foreground-bytes': 256,
    seconds: 20,
    partitions: 12,
    settings: '{}',
  });
  const { cluster, close, pids } = await startFlotilla({
    partitions: flags.partitions,
    settings: JSON.parse(flags.settings),
  });
  const moves = new Moves(cluster);
  let foreground;
  try {
    const newcomer = await cluster.addNode();
    await moves.settled(() => moves.nodeState(newcomer.nodeId) === 'up');
    const partitions = await partitionsWithLeaders(cluster);
    const { large, leaving } = choose(partitions, newcomer);
    const leaders = await LeaderMap.read(cluster);
    const memory = new MemoryWatch(cluster.nodes);
    const ids = partitions.map(({ id }) => id);
    await fill(leaders, keysIn(partitions, ids, { count: warmUpKeys, prefix: 'warm' }), warmUpMiB, flags);
    const largeKeys = keysIn(partitions, [large.id], { count: countOf(flags.mib, flags), prefix: 'large' });
    const { seconds } = await fill(leaders, largeKeys, flags.mib, flags);
    console.log(`partition ${large.id} holds ${flags.mib} MiB after ${seconds.toFixed(1)} s; ${leaving} leaves\n`);
    await waitAtRest(pids());
    const keys = keysIn(partitions, ids, { count: 1000, prefix: 'foreground' });
    foreground = new PacedLoad({ leaders, keys, rate: flags.rate, valueBytes: flags['foreground-bytes'] });
    await sleep(warmUpMs);
    const phases = new Phases(cluster, foreground);
    await phases.run('alone', () => sleep(flags.seconds * 1000));
    const peaksBefore = Object.fromEntries(memory.stop());
    let plan;
    await phases.run('moving', async () => {
      plan = await changeCluster(cluster, 'DELETE', `/v1/cluster/nodes/${leaving}`, { not: leaving });
      await moves.settled(() => [undefined, 'removed'].includes(moves.nodeState(leaving)));
    });
    const { replicas } = moves.seen.partitions.find(({ id }) => id === large.id);
    if (replicas.every(({ nodeId }) => nodeId !== newcomer.nodeId)) throw new Error('the large partition did not move');
    await phases.run('after', () => sleep(flags.seconds * 1000));
    const summary = summarize(phases.results, peaksBefore, flags.mib);
    writeReport(flags, {
      summary: summary.results,
      ...{ large: large.id, leaving, plan, peaksBefore },
      phases: phases.results,
    });
    if (!summary.kept) process.exitCode = 1;
  } finally {
    await foreground?.stop();
    await moves.stop();
    await close();
  }
}

/** With four nodes and three replicas, some partition has none on the new node, unless there are very few. */
function choose(partitions, newcomer) {
  const large = partitions.find(({ replicas }) => replicas.every(({ nodeId }) => nodeId !== newcomer.nodeId));
  if (large === undefined) throw new Error(`${newcomer.nodeId} holds every partition: increase --partitions`);
  return { large, leaving: large.replicas.find(({ nodeId }) => nodeId !== large.leader).nodeId };
}

function countOf(mib, flags) {
  return Math.ceil((mib * 2 ** 20) / flags['value-bytes']);
}

function fill(leaders, keys, mib, flags) {
  const keyOf = (i) => keys[i % keys.length];
  const options = { count: countOf(mib, flags), valueBytes: flags['value-bytes'], keyOf };
  // Keeps few puts in flight, because they may all go to one leader, which would reject the excess.
  return bulkLoad({ singlePuts: true, leaders, ...options, connections: 4, depth: 8 });
}

function summarize({ alone, moving, after }, peaksBefore, mib) {
  const { seconds } = moving;
  console.log(`\nthe drain took ${seconds.toFixed(1)} s: ${(mib / seconds).toFixed(1)} MiB/s`);
  const summary = new Bars();
  summary.check('p99 during the move, relative to baseline', moving.p99Ms / alone.p99Ms, bars.p99Ratio);
  for (const [nodeId, { own }] of Object.entries(moving.peaksMiB)) {
    const extra = Math.max(own, after.peaksMiB[nodeId].own) - peaksBefore[nodeId].own;
    summary.check(`memory of ${nodeId} above its earlier peak`, extra, bars.extraMiB, ' MiB');
  }
  summary.check('failed puts', moving.failed, bars.failed);
  return summary;
}
