/**
 * Measures latency, memory and disk use under sustained writes to a large data set.
 *
 *   npm run bench -- sustained [--minutes 10] [--keys 5000000] [--share 0.7] [--value-bytes 256]
 *       [--connections 256] [--balance-seconds 300] [--peak-seconds 60] [--partitions 12] [--settings JSON]
 *       [--out FILE]
 *
 * Loads the keys, writes at full speed for --balance-seconds so that compaction reaches a steady state, then measures
 * peak throughput. An open loop then writes random keys at --share of the peak. Finally one node is killed and
 * restarted.
 *
 * Three replicas with a log and a state each account for a write amplification of 6; most of the rest is compaction.
 * The kernel's counter can overstate it by up to a factor of two.
 */
import { join } from 'node:path';
import { build } from 'hdr-histogram-js';
import { bulkLoad } from './lib/bulk-load.js';
import { lineChart } from './lib/charts.js';
import { rebalanceLeaders } from './lib/membership.js';
import { LeaderMap, partitionOf, partitionsWithLeaders } from './lib/partitions.js';
import { cpuSeconds, directoryBytes, MemoryWatch, stolenSeconds, waitAtRest, writtenBytes } from './lib/processes.js';
import { PutLoad } from './lib/put-load.js';
import { Bars, parseFlags, Table, writeReport } from './lib/report.js';
import { killAndRevive } from './lib/revival.js';
import { startFlotilla } from './lib/targets.js';
import { numberedKey } from './lib/wire.js';

/** The memory limit (400 MB) is for anonymous memory, because the kernel can reclaim file pages. */
const bars = { p99Times: 1.5, notDone: 0, pauseMs: 500, memoryMiB: 381, restartMs: 3000 };
const prefix = 'sustained-';
const sliceSeconds = 10;
const slicesPerMinute = 6;
const memorySampleMs = 100;
const restTimeoutMs = 900_000;
const GiB = 2 ** 30;

export async function sustained(args) {
  const flags = parseFlags(args, {
    minutes: 10,
    keys: 5_000_000,
    share: 0.7,
    'value-bytes': 256,
    connections: 256,
    'balance-seconds': 300,
    'peak-seconds': 60,
    partitions: 12,
    settings: '{}',
  });
  const { keys, connections, 'value-bytes': valueBytes } = flags;
  const settings = JSON.parse(flags.settings);
  const { cluster, pids, close } = await startFlotilla({ partitions: flags.partitions, settings });
  let load;
  try {
    await fill({ cluster, pids, keys, valueBytes });
    load = await PutLoad.start({ cluster, keys, prefix, valueBytes, connections });
    const first = await load.closedLoop(flags['balance-seconds']);
    console.log(`${(first.puts / first.seconds).toFixed(0)} puts/s in the first ${flags['balance-seconds']} s`);
    const peak = await load.closedLoop(flags['peak-seconds']);
    if (Object.keys(peak.failed).length > 0) console.log(`failed, by status: ${JSON.stringify(peak.failed)}`);
    const peakPerSecond = peak.puts / peak.seconds;
    const rate = Math.round(peakPerSecond * flags.share);
    const generatorMicros = (peak.cpuMicros / peak.puts).toFixed(1);
    console.log(
      `peak: ${peakPerSecond.toFixed(0)} puts/s with ${connections} connections (generator: ${generatorMicros} µs each)`,
    );
    const slices = await putSteadily({
      cluster,
      load,
      rate,
      minutes: flags.minutes,
      bytes: valueBytes + numberedKey(prefix, 0).length,
    });
    await load.stop();
    load = undefined;
    const restart = await reviveOne({ cluster, keys });
    const minutes = minutesOf(slices);
    const summary = checkGoals(minutes, restart);
    const report = { peakPerSecond, rate, minutes, slices: slices.map((slice) => figuresOf([slice])), restart };
    writeReport(flags, { ...report, summary: summary.results }, pageOf(report, flags));
    if (!summary.kept) process.exitCode = 1;
  } finally {
    await load?.stop();
    await close();
  }
}

async function fill({ cluster, pids, keys, valueBytes }) {
  const leaders = await LeaderMap.read(cluster);
  const { seconds } = await bulkLoad({
    leaders,
    count: keys,
    keyOf: (number) => numberedKey(prefix, number),
    valueBytes,
  });
  const startedAt = performance.now();
  await waitAtRest(pids(), restTimeoutMs);
  const rest = (performance.now() - startedAt) / 1000;
  await rebalanceLeaders(cluster);
  console.log(
    `${keys} keys stored in ${seconds.toFixed(0)} s, ${Math.round(keys / seconds)}/s; idle ${rest.toFixed(0)} s later`,
  );
}

/** Runs the open loop. Returns each slice's results together with the nodes' resource use during it. */
async function putSteadily({ cluster, load, rate, minutes: length, bytes }) {
  const names = cluster.nodes.map(({ nodeId }) => nodeId);
  const table = new Table(
    [
      ['minute'],
      ['puts/s', 7],
      ...['p50', 'p99', 'p99.9', 'max', 'pause'].map((name) => [name, 8]),
      ['failed'],
      ...names.map((name) => [`${name} memory`, 12]),
      ['written', 7],
      ['disk', 8],
      ['cpu µs/put'],
      ['steal'],
    ],
    `${rate} puts/s`,
  );
  const count = Math.max(1, Math.round(length * slicesPerMinute));
  const slices = [];
  let [before, memory] = [sample(cluster), new MemoryWatch(cluster.nodes, memorySampleMs)];
  const onSlice = (slice) => {
    const now = sample(cluster);
    slices.push({
      ...slice,
      userBytes: slice.histogram.totalCount * bytes,
      written: now.written - before.written,
      cpu: now.cpu - before.cpu,
      stolen: now.stolen - before.stolen,
      disk: now.disk,
      memory: Object.fromEntries(memory.stop()),
    });
    [before, memory] = [now, new MemoryWatch(cluster.nodes, memorySampleMs)];
    const isLast = slices.length === count;
    if (slices.length % slicesPerMinute === 0 || isLast) {
      const minutes = minutesOf(slices);
      const { notDone } = minutes.at(-1);
      table.row(rowOf(minutes.length, minutes.at(-1)));
      if (countOf(notDone) > 0) console.log(`  failed, by status (0: connection lost): ${JSON.stringify(notDone)}`);
    }
  };
  try {
    await load.openLoop({ rate, slices: count, sliceSeconds, onSlice });
  } finally {
    memory.stop();
  }
  return slices;
}

function sample({ nodes }) {
  const pids = nodes.map(({ pid }) => pid);
  const disk = nodes.map(
    ({ dataDir }) => directoryBytes(join(dataDir, 'log')) + directoryBytes(join(dataDir, 'state')),
  );
  return { written: writtenBytes(pids), cpu: cpuSeconds(pids), stolen: stolenSeconds(), disk: Math.max(...disk) };
}

/** Combines consecutive slices. */
function figuresOf(slices) {
  const histogram = build();
  for (const slice of slices) histogram.add(slice.histogram);
  const sum = (of) => slices.reduce((total, slice) => total + of(slice), 0);
  const most = (of) => Math.max(...slices.map(of));
  const at = (percentile) => histogram.getValueAtPercentile(percentile) / 1000;
  const puts = histogram.totalCount;
  const notDone = {};
  for (const { failed, unanswered } of slices) {
    for (const [status, count] of Object.entries({ ...failed, unanswered })) {
      if (count > 0) notDone[status] = (notDone[status] ?? 0) + count;
    }
  }
  const peaks = Object.keys(slices[0].memory).map((name) => [
    name,
    { own: most(({ memory }) => memory[name].own), mapped: most(({ memory }) => memory[name].mapped) },
  ]);
  return {
    perSecond: puts / (slices.length * sliceSeconds),
    p50Ms: at(50),
    p99Ms: at(99),
    p999Ms: at(99.9),
    maxMs: histogram.maxValue / 1000,
    pauseMsMax: most(({ pauseMsMax }) => pauseMsMax),
    lateMsMax: most(({ lateMsMax }) => lateMsMax),
    notDone,
    memoryMiB: Object.fromEntries(peaks),
    writtenTimes: sum(({ written }) => written) / sum(({ userBytes }) => userBytes),
    diskGiB: slices.at(-1).disk / GiB,
    cpuMicrosPerPut: (sum(({ cpu }) => cpu) / puts) * 1e6,
    generatorMicrosPerPut: sum(({ cpuMicros }) => cpuMicros) / puts,
    stolenSeconds: sum(({ stolen }) => stolen),
  };
}

function countOf(notDone) {
  return Object.values(notDone).reduce((sum, count) => sum + count, 0);
}

function minutesOf(slices) {
  const count = Math.ceil(slices.length / slicesPerMinute);
  return Array.from({ length: count }, (_, i) =>
    figuresOf(slices.slice(i * slicesPerMinute, (i + 1) * slicesPerMinute)),
  );
}

function rowOf(minute, figures) {
  const { p50Ms, p99Ms, p999Ms, maxMs, pauseMsMax } = figures;
  return [
    minute,
    figures.perSecond.toFixed(0),
    ...[p50Ms, p99Ms, p999Ms, maxMs, pauseMsMax].map((ms) => `${ms.toFixed(1)} ms`),
    countOf(figures.notDone),
    ...Object.values(figures.memoryMiB).map(({ own, mapped }) => `${own.toFixed(0)}+${mapped.toFixed(0)} MiB`),
    `${figures.writtenTimes.toFixed(1)}x`,
    `${figures.diskGiB.toFixed(2)} GiB`,
    figures.cpuMicrosPerPut.toFixed(0),
    `${figures.stolenSeconds.toFixed(1)} s`,
  ];
}

/** Kills and restarts the first node. */
async function reviveOne({ cluster, keys }) {
  const partitions = await partitionsWithLeaders(cluster);
  const ones = new Map();
  for (let number = 0; number < keys && ones.size < partitions.length; number += 1) {
    const key = numberedKey(prefix, number);
    ones.set(partitionOf(partitions, key), key);
  }
  const [victim] = cluster.nodes;
  const times = await killAndRevive({ cluster, victim, keys: [...ones.values()], restTimeoutMs });
  const { readyMs, firstReadMs, everyPartitionMs } = times;
  const texts = [readyMs, firstReadMs, everyPartitionMs].map((ms) => `${ms.toFixed(0)} ms`);
  console.log(
    `\n${victim.nodeId} was killed; ready after ${texts[0]}, first read ${texts[1]}, every partition ${texts[2]}\n`,
  );
  return times;
}

function checkGoals(minutes, restart) {
  const summary = new Bars();
  const most = (of) => Math.max(...minutes.map(of));
  summary.check('p99 of the last minute relative to the first', minutes.at(-1).p99Ms / minutes[0].p99Ms, bars.p99Times);
  summary.check(
    'puts without a 2xx response',
    minutes.reduce((sum, { notDone }) => sum + countOf(notDone), 0),
    bars.notDone,
  );
  summary.check(
    'longest pause',
    most(({ pauseMsMax }) => pauseMsMax),
    bars.pauseMs,
    ' ms',
  );
  const own = most(({ memoryMiB }) => Math.max(...Object.values(memoryMiB).map((node) => node.own)));
  summary.check('peak anonymous memory per node', own, bars.memoryMiB, ' MiB');
  summary.check('time to read every partition after a restart', restart.everyPartitionMs, bars.restartMs, ' ms');
  return summary;
}

function pageOf({ rate, peakPerSecond, slices }, { keys, 'value-bytes': valueBytes }) {
  const plot = (title, unit, lines) =>
    lineChart({
      title,
      unit,
      xTitle: 'minutes',
      isLinear: true,
      series: [...new Set(lines.map(([series]) => series))],
      lines: lines.map(([series, of, dashed]) => ({
        series,
        dashed,
        points: slices.map((slice, i) => [((i + 1) * sliceSeconds) / 60, of(slice)]),
      })),
    });
  const nodes = Object.keys(slices[0].memoryMiB);
  const note =
    `${rate.toLocaleString('en')} puts a second, ${Math.round((100 * rate) / peakPerSecond)}% of peak throughput, spread randomly over ` +
    `${keys.toLocaleString('en')} keys with values of ${valueBytes} bytes. A point is ${sliceSeconds} seconds.`;
  return {
    title: 'Sustained writes',
    sections: [
      {
        note,
        plots: [
          plot('Latency', 'ms from the scheduled send time', [
            ['median', (slice) => slice.p50Ms],
            ['p99', (slice) => slice.p99Ms],
            ['p99.9', (slice) => slice.p999Ms],
          ]),
          plot('Longest pause', 'ms without a response', [['pause', (slice) => slice.pauseMsMax]]),
          plot('Memory', 'MiB; line: anonymous, dashes: mapped files', [
            ...nodes.map((name) => [name, (slice) => slice.memoryMiB[name].own]),
            ...nodes.map((name) => [name, (slice) => slice.memoryMiB[name].mapped, 'mapped']),
          ]),
          plot('Write amplification', 'bytes written per byte of keys and values, all nodes', [
            ['written', (slice) => slice.writtenTimes],
          ]),
          plot('Size on disk', 'GiB, the largest node', [['size', (slice) => slice.diskGiB]]),
          plot('CPU time', 'µs per put, all nodes', [['time', (slice) => slice.cpuMicrosPerPut]]),
        ],
      },
    ],
  };
}
