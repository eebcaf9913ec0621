/**
 * Measures the work queue on three nodes, beside BullMQ on one Valkey or Redis server.
 *
 *   npm run bench -- queue [--targets flotilla,bullmq] [--jobs 1000000] [--concurrency 32] [--leaders together]
 *       [--seconds 5] [--turns 3] [--warm-up 10] [--out FILE]
 *
 * Flotilla syncs three copies of each write. The other server, which must be on the PATH, syncs one, with
 * "appendfsync always". Jobs have 200 bytes, and completed ones are deleted.
 *
 * The start delay runs from a call of add to the handler of an idle worker in another process. For the rates, eight
 * workers in four processes run jobs that each add another, so the queue keeps its length and every job costs an add, a
 * claim and a completion. A queue of 1,000 jobs takes turns with one on a second cluster: first while --jobs are waiting
 * there, and again when that many are done. --jobs 0 omits that. Exits with 1 if a call fails or a goal is missed.
 */
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { loadavg } from 'node:os';
import { connect } from '../dist/client/connect.js';
import { startCluster } from '../dist/testing/cluster.js';
import { freePorts } from '../dist/testing/ports.js';
import { Helper } from './lib/helper.js';
import { cpuSeconds, makeDirectory, spawnTied } from './lib/processes.js';
import { Bars, median, parseFlags, sleep, Table, writeReport } from './lib/report.js';

const processes = 4;
const workersPerProcess = 2;
const shortLength = 1000;
/** Lets all workers start before the first ones load the machine. */
const holdMs = 2000;
const idleSeconds = 10;
/** A lease of 10 s is renewed after a third of that, so at most four times in `idleSeconds`. */
const renewalsPerWorkerMax = 4;

const sum = (numbers) => numbers.reduce((total, each) => total + each, 0);

export async function queue(args) {
  const defaults = { targets: 'flotilla,bullmq', jobs: 1_000_000, concurrency: 32, leaders: 'together' };
  const flags = parseFlags(args, { ...defaults, seconds: 5, turns: 3, 'warm-up': 10 });
  const names = flags.targets.split(',');
  if (!names.includes('flotilla') || names.some((name) => name !== 'flotilla' && name !== 'bullmq')) {
    throw new Error('--targets accepts flotilla or flotilla,bullmq');
  }
  const [started, bars, report] = [[], new Bars(), { delays: {}, rates: [] }];
  const start = async (library) => {
    const server = await (library === 'bullmq' ? startValkey() : startFlotilla(flags.leaders));
    started.push(new Contender(library, server));
    return started.at(-1);
  };
  const compare = async (title, contenders) => {
    const rates = await takeTurns(title, contenders, flags);
    report.rates.push({ title, load: loadavg()[0], ...rates });
    return rates;
  };
  try {
    const contenders = {};
    for (const name of names.toSorted().toReversed()) contenders[name] = await start(name);
    const { flotilla } = contenders;
    for (const each of started) await each.fill(shortLength);
    const { runs } = await compare('1,000 jobs waiting', contenders);
    const delays = new Table([['target', 8], ['p50 ms'], ['p99 ms']], 'Start delay of an idle worker');
    for (const [name, each] of Object.entries(contenders)) {
      await each.drain(shortLength);
      report.delays[name] = await each.startDelays();
      delays.row([name, ...Object.values(report.delays[name]).map((ms) => ms.toFixed(1))]);
    }
    const idleCommits = await flotilla.idleCommits();
    const long = {};
    if (flags.jobs > 0) {
      const other = await start('flotilla');
      await flotilla.fill(shortLength);
      await other.fill(flags.jobs);
      long.waiting = await compare(`${flags.jobs} jobs waiting`, { long: other, short: flotilla });
      await other.drain(flags.jobs);
      await other.fill(shortLength);
      long.done = await compare(`${flags.jobs} jobs done`, { long: other, short: flotilla });
    }
    console.log('');
    bars.check('median start delay', report.delays.flotilla.p50Ms, 20, ' ms');
    bars.check(`commits of 8 idle workers in ${idleSeconds} s`, idleCommits, 8 * renewalsPerWorkerMax);
    const shares = runs.filter(({ target }) => target === 'flotilla').map(({ leastShare }) => leastShare);
    bars.least("least busy worker's share of the jobs", 100 * Math.min(...shares), 5, '%');
    for (const [state, { ratio }] of Object.entries(long)) bars.least(`rate with many jobs ${state}`, ratio, 0.7);
  } finally {
    for (const each of started) await each.close();
  }
  writeReport(flags, { ...report, summary: bars.results });
  if (!bars.kept) process.exitCode = 1;
}

/** `ratio` is the median over the turns of the first contender's rate divided by the second's. */
async function takeTurns(title, contenders, { seconds, turns, concurrency, 'warm-up': warmUpSeconds }) {
  const entries = Object.entries(contenders);
  const table = new Table([['target', 8], ['turn'], ['jobs/s'], ['servers µs/job'], ['workers µs/job']], title);
  for (const [, each] of entries) await each.run(concurrency, warmUpSeconds);
  const runs = [];
  for (let turn = 1; turn <= turns; turn += 1) {
    for (const [target, each] of turn % 2 === 1 ? entries : entries.toReversed()) {
      const run = await each.run(concurrency, seconds);
      runs.push({ target, turn, ...run });
      table.row([target, turn, ...[run.perSecond, run.serverCpuMicros, run.workerCpuMicros].map(Math.round)]);
    }
  }
  const [first, second] = entries.map(([name]) => runs.filter(({ target }) => target === name));
  const ratio = second && median(first.map(({ perSecond }, at) => perSecond / second[at].perSecond));
  if (second) console.log(`${entries.map(([name]) => name).join(' / ')}: ${ratio.toFixed(2)}`);
  return { runs, ratio };
}

/** A server and the processes that use its queue. */
class Contender {
  #server;
  #helpers;

  constructor(library, server) {
    this.#server = server;
    this.#helpers = Array.from({ length: processes }, () => new Helper('queue-load.js', [library, ...server.urls]));
  }

  fill(jobs) {
    return this.#helpers[0].ask({ command: 'fill', jobs });
  }

  async run(concurrency, seconds) {
    await this.#askAll({ command: 'start', workers: workersPerProcess, concurrency, refill: true, holdMs });
    await sleep(holdMs + 1000);
    const before = await this.#sample();
    await sleep(1000 * seconds);
    const after = await this.#sample();
    await this.#askAll({ command: 'stop' });
    const counts = after.counts.map((count, at) => count - before.counts[at]);
    const jobs = sum(counts);
    return {
      perSecond: (1000 * jobs) / (after.atMs - before.atMs),
      leastShare: Math.min(...counts) / jobs,
      serverCpuMicros: (1e6 * (after.serverCpu - before.serverCpu)) / jobs,
      workerCpuMicros: (1e6 * (after.workerCpu - before.workerCpu)) / jobs,
    };
  }

  /** Runs all `jobs` of the queue, with one worker. */
  async drain(jobs) {
    const [helper] = this.#helpers;
    await helper.ask({ command: 'start', workers: 1, concurrency: 1000 });
    while ((await helper.ask({ command: 'read' })).counts[0] < jobs) await sleep(200);
    await helper.ask({ command: 'stop' });
  }

  async startDelays() {
    const [producer, worker] = this.#helpers;
    await worker.ask({ command: 'start', workers: 1, concurrency: 1 });
    await sleep(2000);
    await producer.ask({ command: 'trickle', jobs: 200, pauseMs: 40 });
    await worker.ask({ command: 'stop' });
    const sorted = (await worker.ask({ command: 'read' })).delaysMs.toSorted((one, other) => one - other);
    return { p50Ms: median(sorted), p99Ms: sorted[Math.ceil(0.99 * sorted.length) - 1] };
  }

  async idleCommits() {
    await this.#askAll({ command: 'start', workers: workersPerProcess, concurrency: 1, ttl: '10s' });
    await sleep(5000);
    const before = await this.#server.commits();
    await sleep(1000 * idleSeconds);
    const commits = (await this.#server.commits()) - before;
    await this.#askAll({ command: 'stop' });
    return commits;
  }

  async close() {
    for (const helper of this.#helpers) await helper.stop();
    await this.#server.close();
  }

  #askAll(message) {
    return Promise.all(this.#helpers.map((helper) => helper.ask(message)));
  }

  async #sample() {
    const readings = await this.#askAll({ command: 'read' });
    return {
      counts: readings.flatMap(({ counts }) => counts),
      atMs: median(readings.map(({ atMs }) => atMs)),
      serverCpu: cpuSeconds(this.#server.pids),
      workerCpu: cpuSeconds(this.#helpers.map(({ pid }) => pid)),
    };
  }
}

async function startFlotilla(leaders) {
  const cluster = await startCluster({ settings: { placement: { leaders } }, timeoutMs: 60_000 });
  const urls = cluster.nodes.map(({ url }) => url);
  const store = connect(urls);
  return {
    urls,
    pids: cluster.nodes.map(({ pid }) => pid),
    commits: async () => sum((await store.status()).partitions.map(({ commitIndex }) => commitIndex)),
    close: () => store.close().then(() => cluster.close()),
  };
}

async function startValkey() {
  const program = ['valkey-server', 'redis-server'].find((name) => spawnSync(name, ['--version']).status === 0);
  if (program === undefined) {
    throw new Error('Install Valkey or Redis (Debian: apt-get install redis-server), or use --targets flotilla');
  }
  const [port] = await freePorts(1);
  const dir = makeDirectory('flotilla-bench-');
  const settings = { bind: '127.0.0.1', port, dir, save: '', appendonly: 'yes', appendfsync: 'always' };
  const words = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, String(value)]);
  const child = spawnTied(program, words, { stdio: ['ignore', 'pipe', 'inherit'] });
  const exited = once(child, 'exit');
  await new Promise((resolve, reject) => {
    child.stdout.on('data', (text) => /ready to accept/i.test(text) && resolve());
    void exited.then(() => reject(new Error(`${program} has exited`)));
  });
  return { urls: [`redis://127.0.0.1:${port}`], pids: [child.pid], close: () => child.kill('SIGKILL') && exited };
}
