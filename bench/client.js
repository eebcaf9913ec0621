/**
 * Compares the client library on three Flotilla nodes with the npm package etcd3 on three etcd nodes.
 *
 *   npm run bench -- client [--cases set:256,get:256] [--targets auto,flotilla,secure,etcd3]
 *       [--seconds 3] [--turns 3] [--warm-up 30] [--keys 10000] [--settings JSON] [--baseline DIR] [--out FILE]
 *
 * A case is OPERATION:CALLERS[:VALUE_BYTES], with 256-byte values by default. The operations are get, set and
 * keyed-set, which passes a new `idempotencyKey` each time. etcd has none, and runs a plain put. The targets are:
 *
 *   flotilla    connect(urls), with default options
 *   auto        the same on a cluster with bootstrap.partitions "auto", which has one partition
 *   secure      the same on a cluster with TLS on both ports, with a token that has access to one prefix
 *   etcd3       new Etcd3({ hosts }) with only etcd's leader, so that no member forwards a call
 *   etcd3-all   the same with all three members, of which etcd3 picks one at random for each call
 *   baseline    the server and client of the built checkout in --baseline, to compare with `flotilla`
 *
 * Each client runs in a process of its own. For each case, every target warms up until its rate is steady, for at most
 * --warm-up seconds, and then the targets take turns in alternating order. --settings applies to the Flotilla nodes. A
 * quick partial run:
 *
 *   npm run bench -- client --cases set:256 --targets flotilla --seconds 3 --turns 1 --warm-up 2 --keys 1000
 *
 * Exits with 1 if a call fails or a goal is missed.
 */
import { resolve } from 'node:path';
import { barChart } from './lib/charts.js';
import { importEntry } from './lib/checkout.js';
import { Helper } from './lib/helper.js';
import { cpuSeconds, peakMemoryMiB, waitAtRest } from './lib/processes.js';
import { Bars, median, parseFlags, Table, writeReport } from './lib/report.js';
import { etcdAvailable, etcdMissing, etcdVersion, startEtcd } from './lib/targets.js';
import { printUnsteady, warmUp, warmUpCalls, warmUpSecondsMax } from './lib/warm-up.js';

const valueBytesDefault = 256;
/** Concurrent calls share requests, so the code that handles a request needs more calls with more callers. */
const warmUpCallsPerCaller = 100;
/** The least throughput with TLS and a token, as a ratio to plaintext. */
const secureShareMin = 0.8;
const nodeMemoryMiBMax = 400e6 / 2 ** 20;

/** By case: the least throughput and the highest p99, as ratios to etcd3. */
const goals = {
  'set:1': { perSecond: 1.2 },
  'get:1': { perSecond: 1.2 },
  'set:256': { perSecond: 6, p99Ms: 1 },
  'get:256': { perSecond: 15, p99Ms: 1 },
  'set:16:16384': { perSecond: 1.2 },
};

/** The reported figures: column title and decimals. */
const figures = {
  perSecond: ['calls/s', 0],
  p50Ms: ['p50 ms', 2],
  p99Ms: ['p99 ms', 2],
  clientCpuMicros: ['client µs/call', 0],
  serverCpuMicros: ['servers µs/call', 0],
  nodePeakMiB: ['node MiB', 0],
};

const clusters = {
  flotilla: (settings) => startNodes({ settings, secure: false }),
  auto: (settings) => startNodes({ settings, secure: false, partitions: 'auto' }),
  secure: (settings) => startNodes({ settings, secure: true }),
  baseline: (settings, checkout) => startNodes({ settings, secure: false, checkout }),
  etcd: () => startEtcd(),
};

/** Each target's cluster, how its client connects (see lib/client-load.js), and the target that it is compared with. */
const targets = {
  flotilla: { cluster: 'flotilla', connection: ({ connection }) => connection, baseline: 'etcd3' },
  auto: { cluster: 'auto', connection: ({ connection }) => connection, baseline: 'etcd3' },
  baseline: { cluster: 'baseline', connection: ({ connection }) => connection, baseline: 'flotilla' },
  secure: { cluster: 'secure', connection: ({ connection }) => connection, baseline: 'flotilla' },
  etcd3: { cluster: 'etcd', connection: async (etcd) => ({ library: 'etcd3', urls: [await etcd.leaderUrl()] }) },
  'etcd3-all': { cluster: 'etcd', connection: ({ urls }) => ({ library: 'etcd3', urls }), baseline: 'etcd3' },
};

export async function client(args) {
  const flags = parseFlags(args, {
    cases: 'set:256,get:256',
    targets: 'auto,flotilla,secure,etcd3',
    seconds: 3,
    turns: 3,
    'warm-up': warmUpSecondsMax,
    keys: 10_000,
    settings: '{}',
    baseline: '',
  });
  const cases = flags.cases.split(',').map(parseCase);
  const names = parseTargets(flags.targets);
  if (!(flags.seconds > 0) || ![flags.turns, flags.keys].every((count) => Number.isInteger(count) && count > 0)) {
    throw new Error('--seconds must be positive, and --turns and --keys must be positive integers');
  }
  if (names.includes('baseline') !== (flags.baseline !== '')) {
    throw new Error('the target baseline and --baseline DIR need each other');
  }
  const started = new Map();
  const contenders = [];
  try {
    for (const name of names) {
      const { cluster, connection } = targets[name];
      if (!started.has(cluster))
        started.set(cluster, await clusters[cluster](JSON.parse(flags.settings), resolve(flags.baseline)));
      contenders.push(new Contender(name, started.get(cluster), connection));
    }
    const { runs, warmUps } = await runAll(contenders, cases, flags);
    const medians = mediansOf(runs);
    printMedians(medians);
    printUnsteady(warmUps);
    const summary = checkGoals(runs, medians);
    writeReport(
      flags,
      { etcd: started.has('etcd') ? etcdVersion() : undefined, warmUps, runs, medians, summary: summary.results },
      pageOf(medians),
    );
    if (!summary.kept) process.exitCode = 1;
  } finally {
    for (const contender of contenders) await contender.stop();
    for (const cluster of started.values()) await cluster.close();
  }
}

function parseCase(text) {
  const [, operation, callers, bytes = valueBytesDefault] =
    /^(set|keyed-set|get):([1-9]\d*)(?::([1-9]\d*))?$/.exec(text) ?? [];
  if (operation === undefined) throw new Error(`--cases takes cases such as get:256 or set:16:16384, not "${text}"`);
  const valueBytes = Number(bytes);
  const name = valueBytes === valueBytesDefault ? `${operation}:${callers}` : text;
  return { name, operation, callers: Number(callers), valueBytes };
}

function parseTargets(text) {
  const names = [...new Set(text.split(','))];
  const unknown = names.find((name) => !Object.hasOwn(targets, name));
  if (unknown !== undefined) throw new Error(`--targets accepts ${Object.keys(targets).join(', ')}, not "${unknown}"`);
  if (names.some((name) => targets[name].cluster === 'etcd') && !etcdAvailable()) {
    throw new Error(`${etcdMissing}: install it or use --targets`);
  }
  return names;
}

async function startNodes({ settings, secure, partitions = 12, checkout }) {
  const { startCluster } = await importEntry('./testing', checkout);
  const cluster = await startCluster({ settings, secure, partitions, timeoutMs: 60_000 });
  try {
    const options = secure ? { tls: { ca: cluster.ca }, token: await createNarrowToken(cluster) } : {};
    return {
      connection: { library: 'flotilla', urls: cluster.nodes.map(({ url }) => url), options, checkout },
      pids: () => cluster.nodes.map(({ pid }) => pid),
      close: () => cluster.close(),
    };
  } catch (error) {
    await cluster.close();
    throw error;
  }
}

/** An application's token, so that the nodes check every key against its prefixes. */
async function createNarrowToken(cluster) {
  const send = async (method, path, body) => {
    const headers = { 'Content-Type': 'application/json' };
    const response = await cluster.request(method, path, { headers, body: JSON.stringify(body) });
    if (response.status !== 201) throw new Error(`${method} ${path} returned ${response.status}: ${response.text()}`);
    return response.json();
  };
  await send('PUT', '/v1/auth/roles/bench', { read: ['bench-'], write: ['bench-'] });
  return (await send('POST', '/v1/auth/tokens', { name: 'bench', roles: ['bench'] })).token;
}

/** A client process and the cluster that it calls. */
class Contender {
  #helper = new Helper('client-load.js');
  #connection;

  constructor(name, cluster, connection) {
    this.name = name;
    this.cluster = cluster;
    this.#connection = connection;
  }

  async preload(args) {
    await this.#helper.ask({ job: 'preload', connection: await this.#connection(this.cluster), ...args });
  }

  async run(args) {
    const connection = await this.#connection(this.cluster);
    const pids = this.cluster.pids();
    const cpuBefore = cpuSeconds(pids);
    const { calls, seconds, cpuMicros, ...rest } = await this.#helper.ask({ job: 'run', connection, ...args });
    return {
      target: this.name,
      calls,
      seconds,
      perSecond: calls / seconds,
      ...rest,
      clientCpuMicros: cpuMicros / calls,
      serverCpuMicros: ((cpuSeconds(pids) - cpuBefore) * 1e6) / calls,
      nodePeakMiB: peakMemoryMiB(pids),
    };
  }

  stop() {
    return this.#helper.stop();
  }
}

async function runAll(contenders, cases, { keys, seconds, turns, 'warm-up': secondsMax }) {
  const sizesRead = new Set(cases.filter(({ operation }) => operation === 'get').map(({ valueBytes }) => valueBytes));
  for (const valueBytes of sizesRead) {
    for (const contender of contenders) await contender.preload({ keys, valueBytes });
  }
  const columns = Object.values(figures).map(([title]) => [title, 7]);
  const table = new Table([['case', 12], ['target', 9], ['turn'], ...columns, ['errors']], 'Runs');
  const runs = [];
  const warmUps = [];
  for (const { name, ...load } of cases) {
    const limits = { callsMin: warmUpCalls + warmUpCallsPerCaller * load.callers, secondsMax, stepSeconds: 0.5 };
    const steps = contenders.map((contender) => (step) => contender.run({ ...load, keys, seconds: step }));
    const totals = await warmUp(steps, limits);
    warmUps.push(...totals.map((total, at) => ({ row: name, target: contenders[at].name, ...total })));
    for (let turn = 1; turn <= turns; turn += 1) {
      for (const contender of turn % 2 === 1 ? contenders : contenders.toReversed()) {
        // Compaction that one run leaves behind must not slow the next.
        await waitAtRest(contenders.flatMap(({ cluster }) => cluster.pids()));
        const run = { case: name, turn, ...(await contender.run({ ...load, keys, seconds })) };
        runs.push(run);
        const cells = Object.entries(figures).map(([figure, [, decimals]]) => run[figure].toFixed(decimals));
        const errors = Object.entries(run.errors).map(([error, count]) => `${count} x ${error}`);
        table.row([name, run.target, turn, ...cells, errors.join(', ') || 0]);
      }
    }
  }
  return { runs, warmUps };
}

/** For each case and target, the medians over the turns, and their `ratios` to the baseline's if that ran too. */
function mediansOf(runs) {
  const byFigure = (value) => Object.fromEntries(Object.keys(figures).map((figure) => [figure, value(figure)]));
  const of = (name, target) => {
    const own = runs.filter((run) => run.case === name && run.target === target);
    return own.length === 0 ? undefined : byFigure((figure) => median(own.map((run) => run[figure])));
  };
  return runs
    .filter(({ turn }) => turn === 1)
    .map(({ case: name, target }) => {
      const { baseline } = targets[target];
      const [own, other] = [of(name, target), of(name, baseline)];
      const compared = other && { baseline, ratios: byFigure((figure) => own[figure] / other[figure]) };
      return { case: name, target, ...own, ...compared };
    });
}

function printMedians(medians) {
  const columns = Object.values(figures).map(([title]) => [title, 15]);
  const table = new Table([['case', 12], ['target', 9], ...columns, ['ratios to']], 'Medians over the turns');
  for (const row of medians) {
    const cells = Object.entries(figures).map(([figure, [, decimals]]) => {
      const value = row[figure].toFixed(decimals);
      return row.ratios === undefined ? value : `${value} (${row.ratios[figure].toFixed(2)}x)`;
    });
    table.row([row.case, row.target, ...cells, row.baseline ?? '']);
  }
}

function checkGoals(runs, medians) {
  const summary = new Bars();
  console.log('');
  for (const { case: name, target, ratios } of medians) {
    if (ratios === undefined) continue;
    if (target === 'secure')
      summary.least(`${name}: secure throughput relative to plaintext`, ratios.perSecond, secureShareMin);
    if (target !== 'flotilla') continue;
    const { perSecond, p99Ms } = goals[name] ?? {};
    if (perSecond !== undefined) summary.least(`${name}: throughput relative to etcd3`, ratios.perSecond, perSecond);
    if (p99Ms !== undefined) summary.check(`${name}: p99 relative to etcd3`, ratios.p99Ms, p99Ms);
  }
  const peaks = runs.filter(({ target }) => targets[target].cluster !== 'etcd').map(({ nodePeakMiB }) => nodePeakMiB);
  if (peaks.length > 0) {
    summary.check('peak memory of a Flotilla node', Math.max(...peaks), Math.floor(nodeMemoryMiBMax), ' MiB');
  }
  const failed = runs.flatMap(({ errors }) => Object.values(errors)).reduce((sum, count) => sum + count, 0);
  summary.check('failed calls', failed, 0);
  return summary;
}

function pageOf(medians) {
  const series = [...new Set(medians.map(({ target }) => target))];
  const plot = (title, unit, figure) => {
    const groups = [...new Set(medians.map((row) => row.case))].map((name) => ({
      name,
      bars: medians.filter((row) => row.case === name).map((row) => ({ series: row.target, value: row[figure] })),
    }));
    return barChart({ title, unit, series, groups });
  };
  const plots = [
    plot('Throughput', 'calls per second; higher is better', 'perSecond'),
    plot('Latency, 99th percentile', 'ms; lower is better', 'p99Ms'),
    plot('CPU time of the client', 'µs per call; lower is better', 'clientCpuMicros'),
    plot('CPU time of the servers', 'µs per call, all nodes; lower is better', 'serverCpuMicros'),
  ];
  const note = 'A case is OPERATION:CALLERS[:VALUE_BYTES]; a bar is the median over the turns.';
  return { title: 'Client libraries, three nodes each', sections: [{ note, plots }] };
}
