/**
 * Measures write latency while many keys expire at once.
 *
 *   npm run bench -- expiry [--keys 1000000] [--value-bytes 100] [--due-after 150] [--rate 500] [--seconds 20]
 *       [--partitions 1] [--settings JSON] [--out FILE]
 *
 * The loaded keys all expire in the same second, --due-after seconds from the start. Other keys in the same partitions
 * are written at a fixed rate, from --seconds before that moment until --seconds after the leaders have deleted the
 * last expired key. Latency counts from the scheduled send time.
 */
import { bulkLoad } from './lib/bulk-load.js';
import { keysIn, LeaderMap, partitionsWithLeaders, readPartitions, sumOfTerms } from './lib/partitions.js';
import { PacedLoad } from './lib/paced.js';
import { parseFlags, randomText, sleep, Table, writeReport } from './lib/report.js';
import { startFlotilla } from './lib/targets.js';

const foregroundKeys = 1000;
const batchOperations = 1000;
const batchesAtOnce = 3;
const warmUpMs = 10_000;
const pollMs = 200;
const goneTimeoutMs = 600_000;

export async function expiry(args) {
  const flags = parseFlags(args, {
    keys: 1_000_000,
    'value-bytes': 100,
    'due-after': 150,
    rate: 500,
    seconds: 20,
    partitions: 1,
    settings: '{}',
  });
  const { cluster, close } = await startFlotilla({
    partitions: flags.partitions,
    settings: JSON.parse(flags.settings),
  });
  let foreground;
  try {
    const leaders = await LeaderMap.read(cluster);
    const dueAt = performance.now() + flags['due-after'] * 1000;
    const { seconds } = await loadExpiringKeys(cluster, leaders, flags, dueAt);
    console.log(`${flags.keys} keys in ${seconds.toFixed(1)} s, ${Math.round(flags.keys / seconds)}/s\n`);
    const restMs = dueAt - performance.now() - warmUpMs - flags.seconds * 1000;
    if (restMs < 0)
      throw new Error(`loading took too long: retry with --due-after ${Math.ceil(flags['due-after'] - restMs / 1000)}`);
    const partitions = await partitionsWithLeaders(cluster);
    const keys = keysIn(
      partitions,
      partitions.map(({ id }) => id),
      { count: foregroundKeys, prefix: 'other' },
    );
    await sleep(restMs);
    foreground = new PacedLoad({ leaders, keys, rate: flags.rate, valueBytes: flags['value-bytes'] });
    await sleep(warmUpMs);
    const table = new Table([
      ['phase', 7],
      ['seconds'],
      ['puts', 6],
      ['p50', 9],
      ['p99', 9],
      ['worst', 9],
      ['retries', 5],
      ['failed'],
    ]);
    const phases = {};
    const run = async (name, work) => {
      const startedAt = performance.now();
      foreground.begin();
      await work();
      const phase = { seconds: (performance.now() - startedAt) / 1000, ...(await foreground.end()) };
      phases[name] = phase;
      const times = [phase.p50Ms, phase.p99Ms, phase.maxMs].map((ms) => `${ms.toFixed(1)} ms`);
      table.row([name, phase.seconds.toFixed(1), phase.puts, ...times, phase.again, phase.failed]);
    };
    const termsBefore = sumOfTerms(partitions);
    await run('before', () => sleep(dueAt - performance.now()));
    await run('due', () => waitGone(cluster, foregroundKeys));
    await run('after', () => sleep(flags.seconds * 1000));
    const elections = sumOfTerms(await partitionsWithLeaders(cluster)) - termsBefore;
    const p99Ratio = phases.due.p99Ms / phases.before.p99Ms;
    console.log(
      `\nall ${flags.keys} keys deleted ${phases.due.seconds.toFixed(1)} s after expiry, ` +
        `${Math.round(flags.keys / phases.due.seconds)}/s\n` +
        `  p99 of other writes meanwhile  ${p99Ratio.toFixed(2)} times baseline (${p99Ratio <= 2 ? 'ok, limit' : 'MISSED, limit'} 2)\n` +
        `  elections  ${elections}`,
    );
    writeReport(flags, { summary: { p99Ratio, goneSeconds: phases.due.seconds, elections }, phases });
  } finally {
    await foreground?.stop();
    await close();
  }
}

/** All keys expire at `dueAt` on this process's clock. */
function loadExpiringKeys({ nodes }, leaders, { keys: count, 'value-bytes': valueBytes }, dueAt) {
  const value = randomText(valueBytes);
  const fieldsOf = () => ({ value, ttl: `${Math.max(1, Math.round(dueAt - performance.now()))}ms` });
  const batches = { urls: [nodes[0].url], batchSize: batchOperations, connections: batchesAtOnce, fieldsOf };
  return bulkLoad({ leaders, count, keyOf: (i) => `due-${i}`, valueBytes, ...batches });
}

/** Waits until the leaders hold at most `count` keys in total. */
async function waitGone(cluster, count) {
  const until = performance.now() + goneTimeoutMs;
  for (;;) {
    await sleep(pollMs);
    const left = await keysOfLeaders(cluster);
    if (left <= count) return;
    if (performance.now() > until) throw new Error(`${left - count} expired keys remain after ${goneTimeoutMs} ms`);
  }
}

/** Queries each leader, because a node knows the key counts of its own replicas. */
async function keysOfLeaders(cluster) {
  const partitions = await readPartitions(cluster);
  let keys = 0;
  for (const node of cluster.nodes) {
    if (!partitions.some(({ leader }) => leader === node.nodeId)) continue;
    const own = (await cluster.request('GET', '/v1/cluster/partitions', { node })).json();
    for (const { leader, keys: count } of own) if (leader === node.nodeId) keys += count;
  }
  return keys;
}
