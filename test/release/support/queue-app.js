/**
 * An application for `queue.long.test.ts`: `node queue-app.js BUILD SERVERS SEED NAME`. It adds jobs and works on them
 * with the queue of that build. Each job commits a count of its runs, and one with a key also commits its number. Every
 * process needs its own NAME, because its ids depend on it.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Random } from '../../tools/simulator/random.ts';
import { load } from './builds.js';

const [build, servers, seed, name] = process.argv.slice(2);
const random = new Random(Number(seed), name);
const { connect, FlotillaError } = await load(build, 'client/connect.js');
const { queue } = await load(build, 'libraries/queue/queue.js');
const store = connect(servers);
const jobs = queue(store, 'jobs', { attempts: 1000, backoff: '10ms' });
process.on('disconnect', () => process.exit());

jobs.work(
  async ({ id, data, attempt, commit }) => {
    await sleep(random.stream(`${id} ${attempt}`).whole(0, 39));
    if (data.isFlaky && attempt === 1) throw new Error('flaky');
    await commit(async (tx) => {
      tx.increment(`done/${id}`);
      if (data.key === undefined) return;
      const numbers = (await tx.getJson(`order/${data.key}`)) ?? [];
      tx.setJson(`order/${data.key}`, [...numbers, data.number]);
    });
  },
  { concurrency: 3, ttl: '3s', onError: () => undefined },
);

/** Returns undefined once the test has set the key `stop`. */
function add() {
  const id = `${name}-${random.hex(16)}`;
  const key = random.chance(2 / 3) ? `k${random.whole(0, 2)}` : undefined;
  const isFlaky = random.chance(0.2);
  return store.transaction(async (tx) => {
    if (await tx.has('stop')) return undefined;
    const number = key === undefined ? undefined : ((await tx.getJson(`last/${key}`)) ?? 0) + 1;
    if (key !== undefined) tx.setJson(`last/${key}`, number);
    tx.setJson(`added/${id}`, { key, number });
    await jobs.in(tx).add({ key, number, isFlaky }, key === undefined ? { id } : { id, key });
    return id;
  });
}

/** It may cancel a job of any producer, in any state. */
async function cancelOne() {
  const { jobs: listed } = await jobs.page({ state: random.pick(['active', 'waiting']), limit: 5 });
  const id = listed[random.whole(0, 4)]?.id;
  if (id === undefined) return;
  await store.transaction(async (tx) => {
    if (await jobs.in(tx).cancel(id)) tx.set(`cancelled/${id}`, '');
  });
}

function tolerate(error) {
  if (!(error instanceof FlotillaError) || error.code.startsWith('invalid')) throw error;
  return false;
}

// Like an application, each process declares the schedule when it starts.
while ((await jobs.schedule('tick', { every: '300ms', data: {} }).catch(tolerate)) === false);
while ((await add().catch(tolerate)) !== undefined) {
  if (random.chance(1 / 3)) await cancelOne().catch(tolerate);
  await sleep(600);
}
