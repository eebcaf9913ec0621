/** The application of `npm run bench -- everyday`. Every call checks its result. */
import { anyOf, below, checkValues, keyOf, numbersBelow, serveJobs, values, valuesOf } from './application.js';
import { inParallel } from './requests.js';

const largeValueBytes = 16 * 1024;
const largeValues = valuesOf(largeValueBytes);
/** More than two memtables of the default size. */
const fillBytes = 64 * 2 ** 20;

function distinctKeys(count, keys) {
  const chosen = new Set();
  while (chosen.size < count) chosen.add(keyOf(below(keys)));
  return [...chosen];
}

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

const setups = {
  /** Writes other keys, which moves the preloaded keys from the memtable into table files. */
  fill: (client) =>
    inParallel(numbersBelow(fillBytes / largeValueBytes), 16, (n) => client.set(`fill/${n}`, anyOf(largeValues))),
};

serveJobs({ operations, setups });
