/**
 * The jobs and data of an application, which is one client library in a process of its own. A message is a job,
 * `{ library, urls, isDistant, job, ...arguments }`, and gets one reply.
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { closedLoop } from './closed-loop.js';
import { libraries } from './libraries.js';
import { inParallel } from './requests.js';

const valueBytes = 256;

/** Many different strings: LevelDB would compress one repeated value to almost nothing. */
export const valuesOf = (bytes) =>
  Array.from({ length: 1024 }, () => randomBytes(bytes).toString('base64url').slice(0, bytes));
export const values = valuesOf(valueBytes);

export const below = (count) => Math.floor(Math.random() * count);
export const anyOf = (items) => items[below(items.length)];
export const numbersBelow = (count) => Array.from({ length: count }, (_, number) => number);

/** A preloaded key. Without its last digit it is a prefix of 10 keys, and without the last two, of 100. */
export const keyOf = (number) => `item/${String(number).padStart(8, '0')}`;

export function checkValues(found, count) {
  assert(found.length === count && found.every((value) => value?.length === valueBytes), 'wrong values');
}

/**
 * Serves jobs until the process is stopped. `operations` get the client, the number of preloaded keys, a function
 * that connects another client, and the row's options. They return `{ call, close }` for all runs of a row. An operation
 * that uses up its data also returns `prepare`, which writes it, and `isDone`, which ends a run. `setups` are further
 * jobs, and may replace `preload`.
 */
export function serveJobs({ operations, setups }) {
  let begun;
  const jobs = {
    async preload(client, { keys }) {
      // New nodes still load code, so on a busy machine 64 first calls at once can time out.
      for (const n of numbersBelow(8)) await client.set(keyOf(n), anyOf(values));
      await inParallel(numbersBelow(keys), 64, (n) => client.set(keyOf(n), anyOf(values)));
    },
    async begin(client, { library, urls, isDistant, checkout, operation, keys, options }) {
      const connect = (own) => libraries[library](own?.urls ?? urls, { isDistant, checkout, ...own });
      begun = await operations[operation](client, keys, connect, options);
    },
    prepare: () => begun.prepare(),
    async end() {
      await begun.close?.();
    },
    async run(client, { callers, seconds, callsMax, pauseMsMax }) {
      const { call, isDone } = begun;
      const { histogram, succeeded, ...usage } = await closedLoop({
        callers,
        seconds,
        callsMax,
        pauseMsMax,
        call,
        isDone,
      });
      const [p50Ms, p99Ms] = [50, 99].map((percent) => histogram.getValueAtPercentile(percent) / 1000);
      return { ...usage, calls: succeeded, meanMs: histogram.mean / 1000, p50Ms, p99Ms };
    },
    ...setups,
  };
  process.on('message', async ({ job, ...args }) => {
    process.send({ ...(await jobs[job](await clientFor(args), args)) });
  });
}

let current;

/** Keeps one client for all jobs, as an application does, unless the addresses change. */
async function clientFor({ library, urls, isDistant, checkout }) {
  if (current?.addresses !== urls.join()) {
    await current?.client.close();
    current = { addresses: urls.join(), client: await libraries[library](urls, { isDistant, checkout }) };
  }
  return current.client;
}
