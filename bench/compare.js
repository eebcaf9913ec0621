/**
 * Compares put and linearizable get performance of three Flotilla nodes and three etcd nodes.
 *
 *   npm run bench -- compare [--peer etcd|etcd-grpc|none] [--ways leader,forward,express] [--seconds 20]
 *       [--connections 64] [--turns 2] [--keys 100000] [--value-bytes 256] [--operations put,get,batch]
 *       [--batch-size 100] [--partitions 12] [--settings JSON] [--generator wrk|autocannon]
 *       [--grpc-benchmark PROGRAM] [--out FILE]
 *
 * The systems take turns within one run. Without --peer, etcd is included if it is on the PATH. `etcd-grpc` measures
 * puts only and needs etcd's own load generator (see bench/lib/grpc.js). A batch counts as the puts it
 * contains; etcd receives it as a transaction.
 *
 * --ways selects the request paths: `leader` sends to each key's leader, `forward` sends to any node, and `express`
 * sends to the leaders of a second cluster with the fast path off. Requests to etcd go to its leader.
 *
 * A run with a failed request, a redirect or a leader change is invalid and is retried once. Exits with 1 if a target
 * is missed.
 */
import { barChart, readable } from './lib/charts.js';
import { grpcBenchmarkAvailable, runGrpcBenchmark } from './lib/grpc.js';
import { measure, InvalidRun } from './lib/measure.js';
import { Bars, median, parseFlags, randomText, Table, writeReport } from './lib/report.js';
import { etcdAvailable, etcdMissing, etcdVersion, startEtcd, startFlotilla } from './lib/targets.js';
import { chooseGenerator } from './lib/wrk.js';

const figures = ['perSecond', 'p50Ms', 'p99Ms', 'cpuMicrosPerOperation', 'peakMemoryMiB'];
const ways = ['leader', 'forward', 'express'];
/** The minimum puts per second in batches. */
const batchedMin = 20_000;
/** Targets for load sent to leaders, as ratios to etcd: minimum throughput and maximum median latency. */
const bars = {
  http: {
    perSecond: { 'put 64': 2.5, 'put 256': 2.5, 'get 64': 5, 'get 256': 5 },
    p50Ms: { 'put 1': 1, 'get 1': 0.6 },
  },
  grpc: { perSecond: { 'put 256': 1.5, 'put 1000': 1.5 }, p50Ms: {} },
};

export async function compare(args) {
  const flags = parseFlags(args, {
    peer: 'if there',
    ways: 'leader',
    seconds: 20,
    connections: '64',
    turns: 2,
    keys: 100_000,
    'value-bytes': 256,
    operations: 'put,get',
    'batch-size': 100,
    partitions: 12,
    settings: '{}',
    generator: 'wrk if there',
    'grpc-benchmark': 'benchmark',
  });
  const generator = chooseGenerator(flags.generator);
  const { 'value-bytes': valueBytes, 'batch-size': batchSize, seconds } = flags;
  const keys = Array.from({ length: flags.keys }, (_, i) => `bench-${String(i).padStart(8, '0')}`);
  const started = [];
  try {
    const contenders = await startAll(flags, { keys, started });
    const runs = [];
    const columns = [
      ['target', 8],
      ['case', 9],
      ['turn'],
      ['/s', 7],
      ['p50 ms', 7],
      ['p99 ms', 7],
      ['p99.9 ms'],
      ['cpu µs/op'],
      ['peak MiB'],
    ];
    const table = new Table(columns, 'Runs');
    for (const operation of flags.operations.split(',')) {
      for (const connections of flags.connections.split(',').map(Number)) {
        for (let turn = 1; turn <= flags.turns; turn += 1) {
          for (const contender of contenders) {
            const run = await measureWithRetry(contender, {
              operation,
              connections,
              seconds,
              valueBytes,
              batchSize,
              generator,
            });
            runs.push({ ...run, turn });
            table.row(rowOf(runs.at(-1)));
          }
        }
      }
    }
    const cases = casesOf(runs);
    const ratios = ratiosOf(cases);
    printRatios(ratios);
    const summary = new Bars();
    checkRatios(ratios, flags.peer === 'etcd-grpc' ? bars.grpc : bars.http, summary);
    checkBatches(cases, summary);
    const etcd = wantsEtcd(flags) ? etcdVersion() : undefined;
    writeReport(flags, { etcd, runs, ratios, summary: summary.results }, pageOf(cases));
    if (!summary.kept) process.exitCode = 1;
  } finally {
    for (const target of started) await target.close();
  }
}

/** Reports an invalid run and retries it once. */
async function measureWithRetry({ servers, ...contender }, run) {
  try {
    return await measure({ ...contender, load: await servers() }, run);
  } catch (error) {
    if (!(error instanceof InvalidRun)) throw error;
    console.log(`${error.message}; retrying`);
    return measure({ ...contender, load: await servers() }, run);
  }
}

/**
 * Starts and preloads the systems. Returns one { name, target, servers, dialect } per contender. `servers` is a
 * function because leaders may change.
 */
async function startAll(flags, { keys, started }) {
  const wanted = flags.ways.split(',');
  const unknown = wanted.find((way) => !ways.includes(way));
  if (unknown !== undefined) throw new Error(`--ways accepts ${ways.join(', ')}, not "${unknown}"`);
  const withEtcd = wantsEtcd(flags);
  const begin = async (name, target) => {
    started.push(target);
    const startedAt = performance.now();
    const servers = () => target.servers(keys);
    await target.preload(await servers(), () => randomText(flags['value-bytes']));
    const seconds = ((performance.now() - startedAt) / 1000).toFixed(1);
    console.log(`${name}: ${keys.length} keys preloaded in ${seconds} s`);
    return { name, target, servers, dialect: target.name };
  };
  const settings = JSON.parse(flags.settings);
  const { partitions } = flags;
  const contenders = [];
  if (wanted.some((way) => way !== 'express')) {
    const leader = await begin('flotilla', await startFlotilla({ partitions, settings }));
    if (wanted.includes('leader')) contenders.push(leader);
    if (wanted.includes('forward')) {
      const servers = () => leader.target.anyServers(keys);
      contenders.push({ ...leader, name: 'forward', servers, dialect: 'forward' });
    }
  }
  if (wanted.includes('express')) {
    const slow = { ...settings, limits: { ...settings.limits, fastPath: false } };
    contenders.push(await begin('express', await startFlotilla({ partitions, settings: slow })));
  }
  if (withEtcd) {
    const etcd = await begin('etcd', await startEtcd());
    const byGrpc = { makeLoad: (run) => runGrpcBenchmark(flags['grpc-benchmark'], run) };
    contenders.push(flags.peer === 'etcd-grpc' ? { ...etcd, ...byGrpc } : etcd);
  }
  return contenders;
}

function wantsEtcd({ peer, 'grpc-benchmark': grpcBenchmark }) {
  if (peer === 'none') return false;
  if (!['etcd', 'etcd-grpc', 'if there'].includes(peer))
    throw new Error(`--peer must be etcd, etcd-grpc or none, not "${peer}"`);
  if (peer === 'etcd-grpc' && !grpcBenchmarkAvailable(grpcBenchmark))
    throw new Error(
      `${grpcBenchmark}, etcd's load generator, was not found: see bench/lib/grpc.js for how to build it`,
    );
  if (etcdAvailable()) return true;
  if (peer !== 'if there') throw new Error(etcdMissing);
  console.log(`${etcdMissing}: skipping the comparison\n`);
  return false;
}

function rowOf({ turn, target, operation, connections, ...run }) {
  const times = [run.p50Ms, run.p99Ms, run.p999Ms].map((ms) => ms.toFixed(2));
  const others = [run.cpuMicrosPerOperation, run.peakMemoryMiB].map((value) => value.toFixed(0));
  return [target, `${operation} ${connections}`, turn, run.perSecond.toFixed(0), ...times, ...others];
}

/** Returns { operation, connections, medians } per case, with each contender's medians over the turns. */
function casesOf(runs) {
  const names = [...new Set(runs.map(({ target }) => target))];
  const cases = [...new Set(runs.map(({ operation, connections }) => `${operation} ${connections}`))];
  return cases.map((name) => {
    const ofCase = runs.filter(({ operation, connections }) => `${operation} ${connections}` === name);
    const { operation, connections } = ofCase[0];
    const medians = names.map((target) => {
      const own = ofCase.filter((run) => run.target === target);
      return [target, Object.fromEntries(figures.map((figure) => [figure, median(own.map((run) => run[figure]))]))];
    });
    return { operation, connections, medians: Object.fromEntries(medians) };
  });
}

/** The medians of each request path, those of etcd, and their ratios. */
function ratiosOf(cases) {
  return cases.flatMap(({ operation, connections, medians: { etcd, ...ways } }) => {
    if (etcd === undefined) return [];
    return Object.entries(ways).map(([target, ours]) => {
      const ratio = Object.fromEntries(figures.map((figure) => [figure, ours[figure] / etcd[figure]]));
      return { operation, connections, target, ours, etcd, ratio };
    });
  });
}

function printRatios(all) {
  if (all.length === 0) return;
  const columns = [
    ['case', 9],
    ['path', 8],
    ['/s', 16],
    ['p50 ms', 16],
    ['p99 ms', 16],
    ['cpu µs/op', 15],
    ['peak MiB', 14],
  ];
  const table = new Table(columns, 'Medians over the turns (ratio to etcd)');
  for (const { operation, connections, target, ours, ratio } of all) {
    const cell = (figure, digits) => `${ours[figure].toFixed(digits)} (${ratio[figure].toFixed(2)}x)`;
    const cells = [cell('perSecond', 0), cell('p50Ms', 2), cell('p99Ms', 2), cell('cpuMicrosPerOperation', 0)];
    table.row([`${operation} ${connections}`, target, ...cells, cell('peakMemoryMiB', 0)]);
  }
}

function checkRatios(ratios, { perSecond, p50Ms }, summary) {
  for (const { operation, connections, target, ratio } of ratios) {
    if (target !== 'flotilla') continue;
    const name = `${operation} ${connections}`;
    if (name in perSecond) summary.least(`${name}: throughput relative to etcd`, ratio.perSecond, perSecond[name]);
    if (name in p50Ms) summary.check(`${name}: median latency relative to etcd`, ratio.p50Ms, p50Ms[name]);
  }
}

function checkBatches(cases, summary) {
  for (const { operation, connections, medians } of cases) {
    if (operation !== 'batch') continue;
    for (const [target, { perSecond }] of Object.entries(medians)) {
      if (target !== 'etcd')
        summary.least(`${target}, ${connections} connections: puts in batches`, perSecond, batchedMin, '/s');
    }
  }
}

function pageOf(cases) {
  const names = Object.keys(cases[0].medians);
  // Flotilla and etcd come first, so that they are adjacent and have the same colours on every page.
  const series = names.toSorted(
    (a, b) => Number(b === 'flotilla') - Number(a === 'flotilla') || Number(b === 'etcd') - Number(a === 'etcd'),
  );
  const plot = (title, unit, figure) => {
    const groups = cases.map(({ operation, connections, medians }) => ({
      name: `${operation} ${connections}`,
      bars: series.map((name) => {
        const value = medians[name][figure];
        const compared = name !== 'etcd' && medians.etcd !== undefined;
        return { series: name, value, note: compared ? `${readable(value / medians.etcd[figure])}×` : undefined };
      }),
    }));
    return barChart({ title, unit, series, groups });
  };
  const versus = series.includes('etcd');
  return {
    title: versus ? 'Flotilla and etcd, three nodes each' : 'Flotilla, three nodes',
    sections: [
      {
        note:
          `A case is an operation and its number of connections; a bar is the median over the turns` +
          (versus ? ', followed by its ratio to etcd.' : '.'),
        plots: [
          plot('Throughput', 'operations per second; higher is better', 'perSecond'),
          plot('CPU time', 'µs per operation, all nodes; lower is better', 'cpuMicrosPerOperation'),
          plot('Latency, median', 'ms; lower is better', 'p50Ms'),
          plot('Latency, 99th percentile', 'ms; lower is better', 'p99Ms'),
        ],
      },
    ],
  };
}
