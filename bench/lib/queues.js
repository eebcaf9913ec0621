/** The queues that `queue` and `interfaces` compare. Each deletes its completed jobs. */
import { numbersBelow } from './application.js';
import { importEntry } from './checkout.js';

const jobsPerFill = 1000;
const timeoutMs = 60_000;

/** The data of a job. */
export const text = 'x'.repeat(200);

/** The same in all processes of a machine. */
export const nowMs = () => Number(process.hrtime.bigint()) / 1e6;

/**
 * Each resolves to a function that declares a queue by its name. A queue has `add(data)`, `unfinished()`, which counts
 * its jobs, and `work(handler, options)`, which returns a function that stops the worker.
 */
export const queues = {
  async flotilla({ urls, checkout }) {
    const { connect } = await importEntry('.', checkout);
    return queuesOn(connect(urls, { timeoutMs }), checkout);
  },

  async embedded({ directory, checkout }) {
    const { open } = await importEntry('./embedded', checkout);
    return queuesOn(await open(directory, { timeoutMs }), checkout);
  },

  async bullmq({ urls: [url] }) {
    const { Queue, Worker } = await import('bullmq');
    const connection = { host: '127.0.0.1', port: Number(new URL(url).port) };
    return (name) => {
      const jobs = new Queue(name, { connection, defaultJobOptions: { removeOnComplete: true } });
      return {
        add: (data) => jobs.add('job', data),
        unfinished: () => jobs.getJobCountByTypes('waiting', 'delayed', 'active', 'failed'),
        work(handler, { concurrency }) {
          const worker = new Worker(name, async ({ data }) => void (await handler(data)), { connection, concurrency });
          worker.on('error', fail).on('failed', (_, error) => fail(error));
          return () => worker.close();
        },
      };
    };
  },
};

async function queuesOn(store, checkout) {
  const { queue } = await importEntry('./queue', checkout);
  return (name) => {
    const jobs = queue(store, name);
    return {
      store,
      jobs,
      add: (data, options) => jobs.add(data, options),
      async unfinished() {
        const { waiting, delayed, active, dead } = await jobs.counts();
        return waiting + delayed + active + dead;
      },
      work(handler, { concurrency, ttl }) {
        const worker = jobs.work(({ data }) => handler(data), { concurrency, ttl, onError: fail });
        return () => worker.stop();
      },
    };
  };
}

export async function fill(queue, jobs, options) {
  for (let left = jobs; left > 0; left -= jobsPerFill) {
    await Promise.all(numbersBelow(Math.min(left, jobsPerFill)).map(() => queue.add({ text }, options)));
  }
}

/** Runs the `jobs` that are waiting with one worker, and times them from the first start to the last. */
export async function drain(queue, { jobs, concurrency }) {
  const startsAtMs = [];
  const { promise: haveAllStarted, resolve } = Promise.withResolvers();
  const handler = () => {
    if (startsAtMs.push(nowMs()) === jobs) resolve();
  };
  const stop = queue.work(handler, { concurrency, ttl: '60s' });
  await haveAllStarted;
  await stop();
  const seconds = (startsAtMs.at(-1) - startsAtMs[0]) / 1000;
  return { calls: jobs - 1, seconds, perSecond: (jobs - 1) / seconds };
}

export function fail(error) {
  console.error(error);
  process.exit(1);
}
