/** The calls of `npm run bench -- fleet`. Every call checks its result. */
import assert from 'node:assert/strict';
import { anyOf, below, checkValues, keyOf, numbersBelow, values, valuesOf } from './application.js';
import { inParallel } from './requests.js';

const clientCount = 64;
const watchCount = 2000;
const batchKeys = 100;
const uncountedRanges = 5;
const scanKeys = 10_000;
const bulk = { keys: 60_000, values: valuesOf(4000) };
const queuedJobs = 100_000;

const bulkKey = (number) => `bulk/${number}`;
const closeAll = (clients) => Promise.all(clients.map((client) => client.close()));

/** Each client has made a call, so it has connected before the run begins. */
function connectMany(connect) {
  const connectOne = async () => {
    const client = await connect();
    await client.get(keyOf(0));
    return client;
  };
  return Promise.all(numbersBelow(clientCount).map(connectOne));
}

/** Counts the events of each write, and fails if one is repeated. */
class Deliveries {
  #waiting = new Map();
  #writes = 0;

  /** Calls `write` with a new value, and resolves when `receivers` have received that. */
  async write(receivers, write) {
    const value = `${(this.#writes += 1)} ${anyOf(values)}`;
    const received = new Promise((resolve) => this.#waiting.set(value, { left: receivers, resolve }));
    await Promise.all([write(value), received]);
  }

  receive = (value) => {
    const delivery = this.#waiting.get(value);
    assert(delivery !== undefined, 'an event was repeated');
    delivery.left -= 1;
    if (delivery.left > 0) return;
    this.#waiting.delete(value);
    delivery.resolve();
  };
}

export const operations = {
  firstCount(client, keys) {
    const prefixes = [];
    let ranges = 0;
    return {
      async prepare() {
        while (prefixes.length < uncountedRanges) {
          ranges += 1;
          const prefix = `range-${ranges}/`;
          const keysOf = (batch) => numbersBelow(batchKeys).map((n) => prefix + keyOf(batch * batchKeys + n));
          await inParallel(numbersBelow(keys / batchKeys), 4, (batch) => client.setAll(keysOf(batch), anyOf(values)));
          prefixes.push(prefix);
        }
      },
      call: async () => assert.equal(await client.count(prefixes.shift()), keys),
      isDone: () => prefixes.length === 0,
    };
  },

  count: (client, keys) => ({ call: async () => assert.equal(await client.count('item/'), keys) }),

  scan: (client, keys) => ({
    call: async () => checkValues(await client.list(keyOf(0).slice(0, -4)), Math.min(keys, scanKeys)),
  }),

  register: (client) => ({
    async call(caller) {
      const lease = await client.grant();
      await client.setLeased(`service/${caller}`, anyOf(values), lease);
      await client.revoke(lease);
    },
    close: async () => assert.equal(await client.count('service/'), 0),
  }),

  async fanOut(client, keys, connect) {
    const deliveries = new Deliveries();
    const receivers = await connectMany(connect);
    const stops = await Promise.all(receivers.map((one) => one.watch({ prefix: 'config/' }, deliveries.receive)));
    return {
      call: () => deliveries.write(clientCount, (value) => client.set(`config/${below(100)}`, value)),
      async close() {
        await Promise.all(stops.map((stop) => stop()));
        await closeAll(receivers);
      },
    };
  },

  async ownWatches(client) {
    const deliveries = new Deliveries();
    const stops = [];
    await inParallel(numbersBelow(watchCount), 16, async (n) => {
      stops.push(await client.watch({ key: `own/${n}` }, deliveries.receive));
    });
    return {
      call: () => deliveries.write(1, (value) => client.set(`own/${below(watchCount)}`, value)),
      close: () => Promise.all(stops.map((stop) => stop())),
    };
  },

  async setFromMany(client, keys, connect) {
    const clients = await connectMany(connect);
    return { call: (caller) => clients[caller].set(keyOf(below(keys)), anyOf(values)), close: () => closeAll(clients) };
  },

  batch(client) {
    const keys = numbersBelow(batchKeys).map((n) => `batch/${n}`);
    const call = async () => {
      await client.setAll(keys, anyOf(values));
      assert.equal(await client.deletePrefix('batch/'), batchKeys);
    };
    return { call };
  },

  setHuge(client) {
    const hugeValues = valuesOf(100_000);
    return { call: () => client.set(`huge/${below(200)}`, anyOf(hugeValues)) };
  },

  mixedBulk: (client) => ({
    async call() {
      const key = bulkKey(below(bulk.keys));
      if (Math.random() < 0.8) assert.equal((await client.get(key)).length, bulk.values[0].length);
      else await client.set(key, anyOf(bulk.values));
    },
  }),

  async queueMetrics(client) {
    const jobs = await client.queue('backlog');
    return { call: async () => assert((await jobs.metrics()).includes(`state="waiting"} ${queuedJobs}\n`)) };
  },
};

export const setups = {
  fillBulk: (client) => inParallel(numbersBelow(bulk.keys), 64, (n) => client.set(bulkKey(n), anyOf(bulk.values))),

  async fillQueue(client) {
    const jobs = await client.queue('backlog');
    await inParallel(numbersBelow(queuedJobs), 256, (number) => jobs.add({ number }));
  },
};
