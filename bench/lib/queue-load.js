/** A process of the queue benchmark: it adds jobs and runs workers, with Flotilla or BullMQ. */
import { randomInt } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../dist/client/connect.js';
import { queue } from '../../dist/libraries/queue/queue.js';
import { importBuilt } from './checkout.js';

const jobsPerFill = 1000;
const timeoutMs = 60_000;
const jobsPerTx = 500;
const lookups = 100;
const text = 'x'.repeat(200);

/** Each gives `add(data)` and `work(handler, options)`, which returns a function that stops the worker. */
const libraries = {
  flotilla: (urls) => libraryOf(connect(urls, { timeoutMs }), queue),
  /** With `build`, the queue of that checkout runs on today's store. */
  async embedded([directory, build]) {
    const { open } = await import('../../dist/embedded/open.js');
    const other = build && (await importBuilt('libraries/queue/queue.js', build));
    return libraryOf(await open(directory, { timeoutMs }), other?.queue ?? queue);
  },
  async bullmq([url]) {
    const { Queue, Worker } = await import('bullmq');
    const connection = { host: '127.0.0.1', port: Number(new URL(url).port) };
    const jobs = new Queue('bench', { connection, defaultJobOptions: { removeOnComplete: true } });
    return {
      add: (data) => jobs.add('job', data),
      work(handler, { concurrency }) {
        const worker = new Worker('bench', async ({ data }) => void (await handler(data)), { connection, concurrency });
        worker.on('error', fail).on('failed', (_, error) => fail(error));
        return () => worker.close();
      },
    };
  },
};

function libraryOf(store, declare) {
  const jobs = declare(store, 'bench');
  return {
    store,
    jobs,
    add: (data, options) => jobs.add(data, options),
    work(handler, { concurrency, ttl }) {
      const worker = jobs.work(({ data }) => handler(data), { concurrency, ttl, onError: fail });
      return () => worker.stop();
    },
  };
}

function fail(error) {
  console.error(error);
  process.exit(1);
}

/** The same in all processes of a machine. */
const nowMs = () => Number(process.hrtime.bigint()) / 1e6;

const [name, ...urls] = process.argv.slice(2);
const library = await libraries[name](urls);
let stops = [];
let counts = [];
let delaysMs = [];

const commands = {
  /** The jobs with a `key` wait for a delayed one, so they stay. */
  async fill({ jobs, key }) {
    if (key !== undefined) await library.add({ text }, { key, delay: '1d' });
    for (let left = jobs; left > 0; left -= jobsPerFill) {
      await Promise.all(
        Array.from({ length: Math.min(left, jobsPerFill) }, () => library.add({ text }, key && { key })),
      );
    }
  },
  /** Runs the `jobs` that are waiting with one worker, and times them from the first start to the last. */
  async drain({ jobs, concurrency }) {
    const startsAtMs = [];
    const stop = await new Promise((resolve) => {
      const handler = () => startsAtMs.push(nowMs()) === jobs && resolve(stopWorker);
      const stopWorker = library.work(handler, { concurrency, ttl: '60s' });
    });
    await stop();
    return { perSecond: (1000 * (jobs - 1)) / (startsAtMs.at(-1) - startsAtMs[0]) };
  },
  /** Starts a worker on each of many queues, and times them until each has run a job. */
  async startMany({ workers }) {
    const queues = Array.from({ length: workers }, (_, n) => queue(library.store, `tenant-${n}`));
    await Promise.all(queues.map((jobs) => jobs.add({ text })));
    const startedAtMs = nowMs();
    const started = [];
    await Promise.all(queues.map((jobs) => new Promise((run) => started.push(jobs.work(run, { ttl: '60s' })))));
    const seconds = (nowMs() - startedAtMs) / 1000;
    await Promise.all(started.map((worker) => worker.stop()));
    return { seconds };
  },
  /** Adds `jobs`, and returns the times of `get` and `cancel` for some of them. */
  async lookUp({ jobs }) {
    const addMany = (tx) => Promise.all(Array.from({ length: jobsPerTx }, () => library.jobs.in(tx).add({ text })));
    const ids = [];
    let left = jobs;
    const keepAdding = async () => {
      while (left > 0) {
        left -= jobsPerTx;
        ids.push((await library.store.transaction(addMany))[randomInt(jobsPerTx)].id);
      }
    };
    await Promise.all([keepAdding(), keepAdding()]);
    const times = { get: [], cancel: [] };
    for (const id of ids.filter((_, at) => at % Math.ceil(ids.length / lookups) === 0)) {
      for (const [call, timesMs] of Object.entries(times)) {
        const startedAtMs = nowMs();
        if (!(await library.jobs[call](id))) fail(new Error(`${call} did not find job ${id}`));
        timesMs.push(nowMs() - startedAtMs);
      }
    }
    return times;
  },
  /**
   * With `refill`, each job adds another, so the queue keeps its length. No job finishes within `holdMs`. The long TTL
   * lets a run survive an overloaded machine.
   */
  start({ workers, concurrency, refill, ttl = '60s', holdMs = 0 }) {
    const held = sleep(holdMs);
    counts = Array.from({ length: workers }, () => 0);
    delaysMs = [];
    const handlerOf = (at) => async (data) => {
      if (data.atMs !== undefined) delaysMs.push(nowMs() - data.atMs);
      await held;
      if (refill) await library.add({ text });
      counts[at] += 1;
    };
    stops = counts.map((_, at) => library.work(handlerOf(at), { concurrency, ttl }));
  },
  async trickle({ jobs, pauseMs }) {
    for (let n = 0; n < jobs; n += 1) await library.add({ text, atMs: nowMs() }).then(() => sleep(pauseMs));
  },
  read: () => ({ counts, delaysMs, atMs: nowMs() }),
  stop: async () => void (await Promise.all(stops.map((stop) => stop()))),
};

process.on('message', async (message) => process.send((await commands[message.command](message)) ?? {}));
