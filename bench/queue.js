/**
 * Measures the work queue with long backlogs and with competing workers, beside BullMQ on Valkey or Redis.
 *
 *   npm run bench -- queue [--targets flotilla,embedded,bullmq] [--parts lookups,workers] [--turns 3]
 *       [--waiting 1000000] [--blocked 100000]
 *       [--jobs 1000000] [--concurrency 32] [--leaders together] [--seconds 5] [--warm-up 10] [--out FILE]
 *
 * The cluster syncs three copies of each write. The embedded store syncs one, and so does the other server, which must
 * be on the PATH, with "appendfsync always". Jobs have 200 bytes, and completed ones are deleted. The rates of a
 * single worker are rows of `interfaces`.
 *
 * lookups: On an embedded store, the rate beside one key with --blocked jobs, the start of 400 workers on as many
 * queues, and the time of get and cancel while --waiting jobs are waiting.
 *
 * workers: Eight workers in four processes run jobs that each add another, so the queue keeps its length and every job
 * costs an add, a claim and a completion. The start delay runs from a call of add to the handler of an idle worker in
 * another process. A queue of 1,000 jobs takes turns with one on a second cluster: first while --jobs are waiting there,
 * and again when that many are done. --jobs 0 omits that.
 *
 * Exits with 1 if a call fails or a goal is missed.
 */
import { loadavg } from 'node:os';
import { connect } from '../dist/client/connect.js';
import { startCluster } from '../dist/testing/cluster.js';
import { Helper } from './lib/helper.js';
import { inTurn, pairedRatio } from './lib/pairs.js';
import { cpuSeconds, makeDirectory } from './lib/processes.js';
import { Bars, median, namesIn, parseFlags, sleep, Table, writeReport } from './lib/report.js';
import { startRedis } from './lib/targets.js';

const processes = 4;
const workersPerProcess = 2;
const manyWorkers = 400;
const shortLength = 1000;
/** Lets all workers start before the first ones load the machine. */
const holdMs = 2000;
const idleSeconds = 10;
/** A lease of 10 s is renewed after a third of that, so at most four times in `idleSeconds`. */
const renewalsPerWorkerMax = 4;
/** One turn of a single worker. */
const backlog = { concurrency: 32, jobs: 3000 };

const sum = (numbers) => numbers.reduce((total, each) => total + each, 0);

const parts = { lookups: measureLookups, workers: measureWorkers };
const servers = {
  flotilla: (flags) => startFlotilla(flags.leaders),
  embedded: embeddedServer,
  bullmq: startBullmq,
};

export async function queue(args) {
  const flags = parseFlags(args, {
    ...{ targets: 'flotilla,embedded,bullmq', parts: 'lookups,workers', turns: 3 },
    ...{ waiting: 1_000_000, blocked: 100_000 },
    ...{ jobs: 1_000_000, concurrency: 32, leaders: 'together', seconds: 5, 'warm-up': 10 },
  });
  const targets = namesIn(flags, 'targets', ['flotilla', 'embedded', 'bullmq']);
  const bars = new Bars();
  const report = {};
  for (const part of namesIn(flags, 'parts', Object.keys(parts))) {
    const started = [];
    const start = async (target, processCount) => {
      started.push(new Contender(await servers[target](flags), processCount));
      return started.at(-1);
    };
    try {
      Object.assign(report, await parts[part]({ flags, targets, bars, start }));
    } finally {
      for (const each of started) await each.close();
    }
  }
  writeReport(flags, { ...report, summary: bars.results });
  if (!bars.kept) process.exitCode = 1;
}

async function measureLookups({ flags, targets, bars, start }) {
  if (!targets.includes('embedded')) return {};
  const contenders = { alone: await start('embedded', 1), 'with key': await start('embedded', 1) };
  await contenders['with key'].fill(flags.blocked, 'one key');
  const beside = await drainInTurns(contenders, flags.turns);
  const { seconds: startSeconds } = await contenders['with key'].ask({ command: 'startMany', workers: manyWorkers });
  const times = await contenders.alone.ask({ command: 'lookUp', jobs: flags.waiting });
  console.log('');
  bars.least(`rate beside a key with ${flags.blocked} jobs`, pairedRatio(beside['with key'], beside.alone), 0.9);
  bars.check(`first job of ${manyWorkers} workers that start together`, startSeconds, 2, ' s');
  const lookupMs = { get: median(times.get), cancel: median(times.cancel) };
  for (const [call, ms] of Object.entries(lookupMs))
    bars.check(`median ${call} of ${flags.waiting} jobs`, ms, 20, ' ms');
  return { beside, startSeconds, lookupMs };
}

/** Returns the runs of each contender. The first turn warms them up, and does not count. */
async function drainInTurns(contenders, turns) {
  const entries = Object.entries(contenders);
  const runs = Object.fromEntries(entries.map(([name]) => [name, []]));
  for (let turn = 0; turn <= turns; turn += 1) {
    for (const [name, each] of inTurn(entries, turn)) {
      const run = await each.fillAndDrain(backlog);
      if (turn > 0) runs[name].push(run);
    }
  }
  const table = new Table(
    [['target', 8], ['jobs/s'], ['CPU µs/job']],
    `One worker, concurrency ${backlog.concurrency}`,
  );
  for (const [name, own] of Object.entries(runs)) {
    table.row([name, ...['perSecond', 'cpuMicros'].map((field) => Math.round(median(own.map((run) => run[field]))))]);
  }
  return runs;
}

async function measureWorkers({ flags, targets, bars, start }) {
  if (!targets.includes('flotilla')) return {};
  const report = { delays: {}, rates: [] };
  const compare = async (title, contenders) => {
    const rates = await takeTurns(title, contenders, flags);
    report.rates.push({ title, load: loadavg()[0], ...rates });
    return rates;
  };
  const contenders = {};
  for (const name of ['flotilla', 'bullmq']) if (targets.includes(name)) contenders[name] = await start(name);
  const { flotilla } = contenders;
  for (const each of Object.values(contenders)) await each.fill(shortLength);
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
  return report;
}

/** `ratio` is the median over the turns of the first contender's rate divided by the second's. */
async function takeTurns(title, contenders, { seconds, turns, concurrency, 'warm-up': warmUpSeconds }) {
  const entries = Object.entries(contenders);
  const table = new Table([['target', 8], ['turn'], ['jobs/s'], ['servers µs/job'], ['workers µs/job']], title);
  for (const [, each] of entries) await each.run(concurrency, warmUpSeconds);
  const runs = [];
  for (let turn = 1; turn <= turns; turn += 1) {
    for (const [target, each] of inTurn(entries, turn)) {
      const run = await each.run(concurrency, seconds);
      runs.push({ target, turn, ...run });
      table.row([target, turn, ...[run.perSecond, run.serverCpuMicros, run.workerCpuMicros].map(Math.round)]);
    }
  }
  const [first, second] = entries.map(([name]) => runs.filter(({ target }) => target === name));
  const ratio = second && pairedRatio(first, second);
  if (second) console.log(`${entries.map(([name]) => name).join(' / ')}: ${ratio.toFixed(2)}`);
  return { runs, ratio };
}

/** A server and the processes that use its queue. */
class Contender {
  #server;
  #helpers;

  constructor(server, processCount = processes) {
    this.#server = server;
    this.#helpers = Array.from({ length: processCount }, () => new Helper('queue-load.js', server.words));
  }

  fill(jobs, key) {
    return this.#helpers[0].ask({ command: 'fill', jobs, key });
  }

  ask(message) {
    return this.#helpers[0].ask(message);
  }

  async fillAndDrain({ jobs, concurrency }) {
    const pids = [...this.#server.pids, this.#helpers[0].pid];
    const before = cpuSeconds(pids);
    await this.fill(jobs);
    const { perSecond } = await this.#helpers[0].ask({ command: 'drain', jobs, concurrency });
    return { perSecond, cpuMicros: (1e6 * (cpuSeconds(pids) - before)) / jobs };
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
  drain(jobs) {
    return this.#helpers[0].ask({ command: 'drain', jobs, concurrency: 1000 });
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
    words: ['flotilla', ...urls],
    pids: cluster.nodes.map(({ pid }) => pid),
    commits: async () => sum((await store.status()).partitions.map(({ commitIndex }) => commitIndex)),
    close: () => store.close().then(() => cluster.close()),
  };
}

/** The store runs in the process of its worker. */
function embeddedServer() {
  return { words: ['embedded', makeDirectory('flotilla-bench-')], pids: [], close: () => undefined };
}

async function startBullmq() {
  const { url, pids, close } = await startRedis();
  return { words: ['bullmq', url], pids: pids(), close };
}
