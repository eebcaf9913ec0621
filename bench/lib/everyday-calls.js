/** The calls of `npm run bench -- everyday` and `distance`. Every call checks its result. */
import { randomUUID } from 'node:crypto';
import { anyOf, below, checkValues, keyOf, numbersBelow, values, valuesOf } from './application.js';
import { inParallel } from './requests.js';

const largeValueBytes = 16 * 1024;
const largeValues = valuesOf(largeValueBytes);
/** More than two memtables of the default size. */
const fillBytes = 64 * 2 ** 20;
const firstThousand = keyOf(0).slice(0, -3);
const allKeys = keyOf(0).replaceAll('0', '');
/** One for each caller. They outlast the turns of the other targets. */
const renewedLeases = 16;
const renewedTtlSeconds = 3600;

function distinctKeys(count, keys) {
  const chosen = new Set();
  while (chosen.size < count) chosen.add(keyOf(below(keys)));
  return [...chosen];
}

export const operations = {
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
  list1000: (client, keys) => ({
    call: async () => checkValues(await client.list(firstThousand), Math.min(keys, 1000)),
  }),
  mirror: (client, keys) => ({
    call: async () => checkValues(await client.openMirror(firstThousand), Math.min(keys, 1000)),
  }),
  mirror10: (client, keys) => ({
    call: async () => checkValues(await client.openMirror(keyOf(below(keys)).slice(0, -1)), 10),
  }),
  mirrorAll: (client, keys) => ({ call: async () => checkValues(await client.openMirror(allKeys), keys) }),
  scanAndSet: (client, keys) => ({
    async call() {
      const key = keyOf(below(keys));
      checkValues(await client.scanAndSet(key.slice(0, -1), key, anyOf(values)), 10);
    },
  }),
  connect: (client, keys, connect) => ({
    async call() {
      const own = await connect();
      await own.set(keyOf(below(keys)), anyOf(values));
      await own.close();
    },
  }),
  async keepAlive(client) {
    const leases = await Promise.all(numbersBelow(renewedLeases).map(() => client.grant(renewedTtlSeconds)));
    const renewals = await client.openRenewals();
    return {
      call: (caller) => renewals.keepAlive(leases[caller]),
      async close() {
        renewals.close();
        await Promise.all(leases.map((lease) => client.revoke(lease)));
      },
    };
  },
  swap: (client, keys) => ({ call: () => client.swap(distinctKeys(2, keys)) }),
  lock: (client) => ({ call: (caller) => client.lock(`lock/${caller}`) }),
  lockNew: (client) => ({ call: () => client.lock(`lock/${randomUUID()}`) }),
  async watch(client) {
    const waiting = new Map();
    const close = await client.watch({ prefix: 'watched/' }, (value) => waiting.get(value)?.());
    const call = async () => {
      const value = anyOf(values);
      const seen = new Promise((resolve) => waiting.set(value, resolve));
      await Promise.all([client.set(`watched/${below(1000)}`, value), seen]);
      waiting.delete(value);
    };
    return { call, close };
  },
};

export const setups = {
  /** Writes other keys, which moves the preloaded keys from the memtable into table files. */
  fill: (client) =>
    inParallel(numbersBelow(fillBytes / largeValueBytes), 16, (n) => client.set(`fill/${n}`, anyOf(largeValues))),
};
