/** The calls on plain keys, for the embedded store and the Level adapter. `loops.js` explains their form. */
import assert from 'node:assert/strict';
import { anyOf, below, checkValues, keyOf, numbersBelow, values } from '../application.js';
import { importEntry } from '../checkout.js';
import { libraries } from '../libraries.js';
import { inParallel } from '../requests.js';
import { timeoutMs } from './rows.js';

const preloadCallers = 256;
/** With its default of 16 KiB, classic-level would return to JavaScript after every 60 keys of a scan. */
const highWaterMarkBytes = 2 ** 20;

/** A random number below `count` that no other caller gets, so that each caller knows what its keys hold. */
export function ownNumber(caller, { callers, keys: count }) {
  return caller + callers * below(Math.floor(count / callers));
}

/** The prefix of `size` preloaded keys, which is 10, 100 or all of them. */
export function anyPrefix({ size, keys }) {
  return size === keys ? 'item/' : keyOf(below(keys)).slice(0, -Math.log10(size));
}

const preloaded = new WeakSet();

/** Writes the keys once for all rows of a family. */
export async function preload(client, { keys }) {
  if (preloaded.has(client)) return;
  preloaded.add(client);
  await inParallel(numbersBelow(keys), preloadCallers, (number) => client.set(keyOf(number), anyOf(values)));
}

export const operations = {
  async get(client, row) {
    await preload(client, row);
    return { call: async () => checkValues([await client.get(keyOf(below(row.keys)))], 1) };
  },

  async set(client, row) {
    await preload(client, row);
    const lastWrites = new Map();
    return {
      async call(caller) {
        const write = { key: keyOf(ownNumber(caller, row)), value: anyOf(values) };
        await client.set(write.key, write.value);
        lastWrites.set(caller, write);
      },
      async verify() {
        for (const { key, value } of lastWrites.values()) assert.equal(String(await client.get(key)), value);
      },
    };
  },

  async list(client, row) {
    await preload(client, row);
    return { call: async () => checkValues(await client.list(anyPrefix(row)), row.size) };
  },

  async swap(client, row) {
    await preload(client, row);
    const half = row.keys / 2;
    const anyPair = () => [keyOf(below(half)), keyOf(half + below(half))];
    return {
      call: () => client.swap(anyPair()),
      async verify() {
        const pair = anyPair();
        await Promise.all(pair.map((key, at) => client.set(key, values[at])));
        await client.swap(pair);
        assert.deepEqual(await Promise.all(pair.map((key) => client.get(key))), [values[1], values[0]]);
      },
    };
  },
};

async function levelValues(db, prefix, options) {
  const entries = await db.iterator({ gte: prefix, lt: `${prefix}~`, ...options }).all();
  return entries.map(([, value]) => value);
}

export const embedded = {
  operations,
  clients: {
    async embedded({ directory, checkout }) {
      const { open } = await importEntry('./embedded', checkout);
      const store = await open(directory, { timeoutMs });
      return {
        get: async (key) => (await store.get(key)).text(),
        set: (key, value) => store.set(key, value),
        async list(prefix) {
          const found = [];
          for await (const entry of store.scan({ prefix })) found.push(entry.text());
          return found;
        },
        swap: (keys) =>
          store.transaction(async (tx) => {
            const [first, second] = await tx.getMany(keys);
            tx.set(keys[0], second.text());
            tx.set(keys[1], first.text());
          }),
      };
    },

    async level({ directory }) {
      const { ClassicLevel } = await import('classic-level');
      const db = new ClassicLevel(directory);
      await db.open();
      return {
        get: (key) => db.getSync(key),
        set: (key, value) => db.put(key, value, { sync: true }),
        list: (prefix) => levelValues(db, prefix, { highWaterMarkBytes }),
        /** Atomic, but not isolated: Level has no transactions. */
        swap(keys) {
          const puts = keys.map((key, at) => ({ type: 'put', key, value: db.getSync(keys[1 - at]) }));
          return db.batch(puts, { sync: true });
        },
      };
    },
  },
};

export const level = {
  operations,
  clients: {
    async flotilla({ urls, checkout }) {
      const { FlotillaLevel } = await importEntry('./level', checkout);
      const db = new FlotillaLevel(urls, { namespace: 'bench', timeoutMs });
      await db.open();
      return {
        get: (key) => db.get(key),
        set: (key, value) => db.put(key, value),
        list: (prefix) => levelValues(db, prefix),
      };
    },

    etcd3: ({ urls }) => libraries.etcd3(urls, {}),
  },
};
