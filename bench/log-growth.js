/**
 * Measures whether disk use stays bounded under continuous writes.
 *
 *   npm run bench -- log-growth [--minutes 10] [--every 30] [--rate 1000] [--value-bytes 1024] [--keys 20000]
 *       [--partitions 12] [--settings JSON] [--out FILE]
 *
 * Overwrites a fixed set of keys at a fixed rate and prints the size of each node's log/ and state/ every --every
 * seconds. Sizes fluctuate with compaction, so the result is the least-squares slope over the second half of the run.
 * A slope below a tenth of the write rate counts as flat. Runs under five minutes mostly show the log filling for the
 * first time.
 */
import { join } from 'node:path';
import { LeaderMap, keysIn, partitionsWithLeaders } from './lib/partitions.js';
import { PacedLoad } from './lib/paced.js';
import { directoryBytes } from './lib/processes.js';
import { parseFlags, sleep, Table, writeReport } from './lib/report.js';
import { startFlotilla } from './lib/targets.js';

const MiB = 2 ** 20;
const sampleMs = 1000;
/** The largest slope that counts as flat, as a fraction of the write rate. */
const flatShareMax = 0.1;

export async function logGrowth(args) {
  const flags = parseFlags(args, {
    minutes: 10,
    every: 30,
    rate: 1000,
    'value-bytes': 1024,
    keys: 20_000,
    partitions: 12,
    settings: '{}',
  });
  const { cluster, close } = await startFlotilla({
    partitions: flags.partitions,
    settings: JSON.parse(flags.settings),
  });
  let load;
  try {
    const partitions = await partitionsWithLeaders(cluster);
    const ids = partitions.map(({ id }) => id);
    load = new PacedLoad({
      leaders: await LeaderMap.read(cluster),
      keys: keysIn(partitions, ids, { count: flags.keys, prefix: 'growth' }),
      rate: flags.rate,
      valueBytes: flags['value-bytes'],
    });
    load.begin();
    const looks = await watchSizes(cluster, flags);
    const { puts, failed } = await load.end();
    const seconds = looks.at(-1).seconds;
    const writtenMiBPerMinute = ((puts * flags['value-bytes']) / MiB / seconds) * 60;
    const summary = summarize(cluster, looks, writtenMiBPerMinute);
    printSummary(summary, { puts, failed, writtenMiBPerMinute, wanted: flags.rate * seconds });
    writeReport(flags, { puts, failed, writtenMiBPerMinute, summary, looks });
  } finally {
    await load?.stop();
    await close();
  }
}

/** Samples the sizes in bytes once a second, and prints a row every `every` seconds. */
async function watchSizes(cluster, { minutes, every }) {
  const names = cluster.nodes.map(({ nodeId }) => nodeId);
  const table = new Table([
    ['seconds'],
    ...names.map((name) => [`${name} log`, 10]),
    ...names.map((name) => [`${name} state`, 10]),
  ]);
  const startedAt = performance.now();
  const looks = [];
  for (let printAt = 0; ;) {
    const seconds = (performance.now() - startedAt) / 1000;
    const sizes = cluster.nodes.map(({ nodeId, dataDir }) => [
      nodeId,
      { log: directoryBytes(join(dataDir, 'log')), state: directoryBytes(join(dataDir, 'state')) },
    ]);
    looks.push({ seconds, nodes: Object.fromEntries(sizes) });
    if (seconds >= printAt) {
      const mib = (bytes) => `${(bytes / MiB).toFixed(1)} MiB`;
      table.row([
        seconds.toFixed(0),
        ...sizes.map(([, { log }]) => mib(log)),
        ...sizes.map(([, { state }]) => mib(state)),
      ]);
      printAt += every;
    }
    if (seconds >= minutes * 60) return looks;
    await sleep(sampleMs);
  }
}

function summarize(cluster, looks, writtenMiBPerMinute) {
  const half = looks.filter(({ seconds }) => seconds >= looks.at(-1).seconds / 2);
  return cluster.nodes.flatMap(({ nodeId }) =>
    ['log', 'state'].map((directory) => {
      const points = half.map(({ seconds, nodes }) => [seconds / 60, nodes[nodeId][directory] / MiB]);
      const sizes = points.map(([, size]) => size);
      const slope = slopeOf(points);
      return {
        node: nodeId,
        directory,
        minMiB: Math.min(...sizes),
        maxMiB: Math.max(...sizes),
        slopeMiBPerMinute: slope,
        flat: Math.abs(slope) < flatShareMax * writtenMiBPerMinute,
      };
    }),
  );
}

/** The least-squares slope. */
function slopeOf(points) {
  const mean = (values) => values.reduce((sum, value) => sum + value, 0) / values.length;
  const [x, y] = [mean(points.map(([at]) => at)), mean(points.map(([, value]) => value))];
  const together = points.reduce((sum, [at, value]) => sum + (at - x) * (value - y), 0);
  const spread = points.reduce((sum, [at]) => sum + (at - x) ** 2, 0);
  return spread === 0 ? 0 : together / spread;
}

function printSummary(summary, { puts, failed, writtenMiBPerMinute, wanted }) {
  console.log(
    `\n${puts} puts acknowledged of ${Math.round(wanted)} scheduled, ${failed} failed: ` +
      `${writtenMiBPerMinute.toFixed(1)} MiB of values a minute. Second half of the run:\n`,
  );
  const table = new Table([['node'], ['directory'], ['min', 10], ['max', 10], ['slope', 14], ['', 8]]);
  for (const { node, directory, minMiB, maxMiB, slopeMiBPerMinute, flat } of summary) {
    table.row([
      node,
      directory,
      ...[minMiB, maxMiB].map((size) => `${size.toFixed(1)} MiB`),
      `${slopeMiBPerMinute.toFixed(1)} MiB/min`,
      flat ? 'flat' : 'not flat',
    ]);
  }
}
