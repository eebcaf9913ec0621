/** A process of the queue benchmark: it adds jobs and runs workers, with Flotilla or BullMQ. */
import { randomInt } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { importEntry } from './checkout.js';
import { drain, fail, fill, nowMs, queues, text } from './queues.js';

const { queue } = await importEntry('./queue');
const jobsPerTx = 500;
const lookups = 100;

// The places are the addresses of the servers, or the directory of an embedded store.
const [name, ...places] = process.argv.slice(2);
const declare = await queues[name]({ urls: places, directory: places[0] });
const library = declare('bench');
let stops = [];
let counts = [];
let delaysMs = [];

const commands = {
  /** The jobs with a `key` wait for a delayed one, so they stay. */
  async fill({ jobs, key }) {
    if (key !== undefined) await library.add({ text }, { key, delay: '1d' });
    await fill(library, jobs, key && { key });
  },
  drain: (backlog) => drain(library, backlog),
  /** Starts a worker on each of many queues, and times them until each has run a job. */
  async startMany({ workers }) {
    const tenants = Array.from({ length: workers }, (_, n) => queue(library.store, `tenant-${n}`));
    await Promise.all(tenants.map((jobs) => jobs.add({ text })));
    const startedAtMs = nowMs();
    const started = [];
    await Promise.all(tenants.map((jobs) => new Promise((run) => started.push(jobs.work(run, { ttl: '60s' })))));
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
