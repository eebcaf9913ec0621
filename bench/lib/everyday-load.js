/**
 * The application of `npm run bench -- everyday`: one client library in a process of its own. Each message is a job,
 * `{ library, urls, job, ...arguments }`, and gets one reply. Every call checks its result.
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { closedLoop } from './closed-loop.js';
import { inParallel } from './requests.js';

const valueBytes = 256;
const largeValueBytes = 16 * 1024;
const lockTtlSeconds = 10;

/** Both libraries have default options, and make each call in their fastest form that gives the same guarantee. */
const libraries = {
  async flotilla(urls) {
    const { connect } = await import('../../dist/client/connect.js');
    const store = connect(urls);
    return {
      set: (key, value) => store.set(key, value),
      get: async (key) => (await store.get(key))?.value,
      getAtomic: async (keys) => (await store.getMany(keys, { atomic: true })).map((entry) => entry?.value),
      async list(prefix) {
        const values = [];
        for await (const { value } of store.scan({ prefix })) values.push(value);
        return values;
      },
      swap: (keys) =>
        store.transaction(async (tx) => {
          const [first, second] = await tx.getMany(keys);
          tx.set(keys[0], second.value);
          tx.set(keys[1], first.value);
        }),
      lock: async (name) => (await store.lock(name, { ttl: lockTtlSeconds })).release(),
      async watch(prefix, onValue) {
        const controller = new AbortController();
        const events = store.watch({ prefix, from: await store.watchCursor({ prefix }), signal: controller.signal });
        const ended = (async () => {
          for await (const event of events) onValue(event.text());
        })().catch((error) => assert(controller.signal.aborted, error));
        return () => {
          controller.abort();
          return ended;
        };
      },
      close: () => store.close(),
    };
  },

  async etcd3(hosts) {
    const { Etcd3 } = await import('etcd3');
    const client = new Etcd3({ hosts });
    const readTogether = async (keys) => {
      const success = keys.map((key) => ({ request_range: { key: Buffer.from(key) } }));
      return (await client.kv.txn({ success })).responses.map((response) => response.response_range.kvs[0]);
    };
    return {
      set: (key, value) => client.put(key).value(value).exec(),
      get: (key) => client.get(key).buffer(),
      getAtomic: async (keys) => (await readTogether(keys)).map((entry) => entry?.value),
      list: async (prefix) => (await client.getAll().prefix(prefix).exec()).kvs.map(({ value }) => value),
      /** One read of both keys and one conditional write, which is faster than `stm()`. */
      async swap(keys) {
        for (let succeeded = false; !succeeded;) {
          const entries = await readTogether(keys);
          ({ succeeded } = await client.kv.txn({
            compare: entries.map(({ key, mod_revision }) => ({ key, target: 'Mod', result: 'Equal', mod_revision })),
            success: entries.map(({ key }, i) => ({ request_put: { key, value: entries[1 - i].value } })),
          }));
        }
      },
      lock: async (name) => (await client.lock(name).ttl(lockTtlSeconds).acquire()).release(),
      async watch(prefix, onValue) {
        const watcher = await client.watch().prefix(prefix).create();
        watcher.on('put', ({ value }) => onValue(value.toString()));
        return () => watcher.cancel();
      },
      close: () => client.close(),
    };
  },
};

/** Many different strings: LevelDB would compress one repeated value to almost nothing. */
const valuesOf = (bytes) =>
  Array.from({ length: 1024 }, () => randomBytes(bytes).toString('base64url').slice(0, bytes));
const [values, largeValues] = [valuesOf(valueBytes), valuesOf(largeValueBytes)];

const below = (count) => Math.floor(Math.random() * count);
const anyOf = (items) => items[below(items.length)];

/** Without its last digit a key is a prefix of 10 keys, and without the last two, of 100. */
const keyOf = (number) => `item/${String(number).padStart(8, '0')}`;

function distinctKeys(count, keys) {
  const chosen = new Set();
  while (chosen.size < count) chosen.add(keyOf(below(keys)));
  return [...chosen];
}

function checkValues(found, count) {
  assert(found.length === count && found.every((value) => value?.length === valueBytes), 'wrong values');
}

/** Each returns `{ call, close }` for one run. */
const operations = {
  set: (client, keys) => ({ call: () => client.set(keyOf(below(keys)), anyOf(values)) }),
  setLarge: (client) => ({ call: () => client.set(`large/${below(1000)}`, anyOf(largeValues)) }),
  get: (client, keys) => ({ call: async () => checkValues([await client.get(keyOf(below(keys)))], 1) }),
  mixed(client, keys) {
    const [get, set] = [operations.get(client, keys), operations.set(client, keys)];
    return { call: () => (Math.random() < 0.8 ? get : set).call() };
  },
  getAtomic: (client, keys) => ({ call: async () => checkValues(await client.getAtomic(distinctKeys(5, keys)), 5) }),
  list10: (client, keys) => ({ call: async () => checkValues(await client.list(keyOf(below(keys)).slice(0, -1)), 10) }),
  list100: (client, keys) => ({
    call: async () => checkValues(await client.list(keyOf(below(keys)).slice(0, -2)), 100),
  }),
  swap: (client, keys) => ({ call: () => client.swap(distinctKeys(2, keys)) }),
  lock: (client) => ({ call: (caller) => client.lock(`lock/${caller}`) }),
  async watch(client) {
    const waiting = new Map();
    const close = await client.watch('watched/', (value) => waiting.get(value)?.());
    const call = async () => {
      const value = anyOf(values);
      const seen = new Promise((resolve) => waiting.set(value, resolve));
      await Promise.all([client.set(`watched/${below(1000)}`, value), seen]);
      waiting.delete(value);
    };
    return { call, close };
  },
};

const numbersBelow = (count) => Array.from({ length: count }, (_, number) => number);

const jobs = {
  preload: (client, { keys }) => inParallel(numbersBelow(keys), 64, (n) => client.set(keyOf(n), anyOf(values))),

  /** Writes `bytes` under other keys, which moves the preloaded keys from the memtable into table files. */
  fill: (client, { bytes }) =>
    inParallel(numbersBelow(Math.ceil(bytes / largeValueBytes)), 16, (n) =>
      client.set(`fill/${n}`, anyOf(largeValues)),
    ),

  async run(client, { operation, callers, keys, seconds }) {
    const { call, close } = await operations[operation](client, keys);
    const { histogram, succeeded, ...usage } = await closedLoop({ callers, seconds, call });
    await close?.();
    const [p50Ms, p99Ms] = [50, 99].map((percent) => histogram.getValueAtPercentile(percent) / 1000);
    return { ...usage, calls: succeeded, p50Ms, p99Ms };
  },
};

let current;

/** Keeps one client for all jobs, as an application does, unless the addresses change. */
async function clientFor(library, urls) {
  if (current?.addresses !== urls.join()) {
    await current?.client.close();
    current = { addresses: urls.join(), client: await libraries[library](urls) };
  }
  return current.client;
}

process.on('message', async ({ library, urls, job, ...args }) => {
  process.send({ ...(await jobs[job](await clientFor(library, urls), args)) });
});
