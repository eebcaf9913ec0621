/** A process of the queue benchmark: it adds jobs and runs workers, with Flotilla or BullMQ. */
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../dist/client/connect.js';
import { queue } from '../../dist/client/queue/queue.js';

const jobsPerFill = 1000;
const text = 'x'.repeat(200);

/** Each gives `add(data)` and `work(handler, options)`, which returns a function that stops the worker. */
const libraries = {
  flotilla(urls) {
    const jobs = queue(connect(urls, { timeoutMs: 30_000 }), 'bench');
    return {
      add: (data) => jobs.add(data),
      work(handler, { concurrency, ttl }) {
        const worker = jobs.work(({ data }) => handler(data), { concurrency, ttl, onError: fail });
        return () => worker.stop();
      },
    };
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
  async fill({ jobs }) {
    for (let left = jobs; left > 0; left -= jobsPerFill) {
      await Promise.all(Array.from({ length: Math.min(left, jobsPerFill) }, () => library.add({ text })));
    }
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
