/** The callers of `npm run bench -- cliffs`, in a process of their own. Each message is a run, and gets one reply. */
import { randomBytes, randomInt } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, FlotillaError } from '../../dist/client/connect.js';
import { closedLoop } from './closed-loop.js';

/** Time for the callers to open connections and fill the queues. */
const warmUpSeconds = 1;
const largeValue = randomBytes(1_000_000);

const next = (entry) => String(Number(entry?.text() ?? 0) + 1);

/** One call of each workload. `keys` are in different partitions. */
const calls = {
  key: (store, [key]) => store.update(key, next),
  transaction: (store, keys) =>
    store.transaction(async (tx) => {
      const entries = await tx.getMany(keys);
      keys.forEach((key, at) => tx.set(key, next(entries[at])));
    }),
  increments: (store, keys) => store.txn({ then: keys.map((key) => ({ op: 'increment', key })) }),
  lock: (store) => store.withLock('hot', () => undefined),
  values: (store) => store.set(`large/${randomInt(64)}`, largeValue),
  async watches(store) {
    // The first bookmark shows that the watch is established.
    for await (const event of store.watch({ prefix: 'watched/', bookmarks: true })) return event;
    throw new Error('the watch ended before its first bookmark');
  },
};

async function keysOfTwoPartitions(store) {
  const byPartition = new Map();
  for (let index = 0; byPartition.size < 2; index += 1) {
    byPartition.set((await store.cluster.locate(`hot/${index}`)).partition, `hot/${index}`);
  }
  return [...byPartition.values()];
}

/** The rate counts successes in the measured period. Failures count until the last call has ended. */
async function run({ workload, urls, callers, clients, seconds }) {
  const stores = Array.from({ length: clients }, () => connect(urls));
  const keys = await keysOfTwoPartitions(stores[0]);
  const counts = { notApplied: 0, unknown: 0, codes: {} };
  const call = async (caller) => {
    try {
      await calls[workload](stores[caller % clients], keys);
      return true;
    } catch (error) {
      if (!(error instanceof FlotillaError)) throw error;
      counts[error.outcome === 'unknown' ? 'unknown' : 'notApplied'] += 1;
      counts.codes[error.code] = (counts.codes[error.code] ?? 0) + 1;
      // A call that fails without I/O must not keep the other callers from running.
      return sleep(0, false);
    }
  };
  const { histogram } = await closedLoop({ callers, call, warmUpSeconds, seconds, ignoreLateCalls: true });
  await Promise.all(stores.map((store) => store.close()));
  return { succeeded: histogram.totalCount, ...counts, perSecond: histogram.totalCount / seconds };
}

process.on('message', async (message) => process.send(await run(message)));
