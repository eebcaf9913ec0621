/**
 * The application of `npm run bench -- client`: one client library in a process of its own, so that its CPU time and
 * heap are its own. Each message is a job, `{ connection, job, ...arguments }`, and gets one reply.
 */
import { randomBytes, randomUUID } from 'node:crypto';
import { importEntry } from './checkout.js';
import { closedLoop } from './closed-loop.js';
import { inParallel } from './requests.js';

const preloadCallers = 64;
const valueCount = 1024;

/** Both libraries with default options. Both read linearizably by default, and `get` resolves to the value's bytes. */
const libraries = {
  async flotilla({ urls, options, checkout }) {
    const { connect } = await importEntry('.', checkout);
    const store = connect(urls, options);
    return {
      set: (key, value) => store.set(key, value),
      'keyed-set': (key, value) => store.set(key, value, { idempotencyKey: randomUUID() }),
      get: (key) => store.get(key).then((entry) => entry?.value),
      close: () => store.close(),
    };
  },
  async etcd3({ urls }) {
    const { Etcd3 } = await import('etcd3');
    const client = new Etcd3({ hosts: urls });
    return {
      set: (key, value) => client.put(key).value(value).exec(),
      'keyed-set': (key, value) => client.put(key).value(value).exec(),
      get: (key) => client.get(key).buffer(),
      close: () => client.close(),
    };
  },
};

const jobs = {
  async preload(client, { keys, valueBytes }) {
    const values = valuesOf(valueBytes);
    await inParallel(keysOf(keys, valueBytes), preloadCallers, (key) => client.set(key, anyOf(values)));
    return {};
  },

  /** Failed calls count only as errors. */
  async run(client, { operation, callers, keys: keyCount, valueBytes, seconds }) {
    const [keys, values] = [keysOf(keyCount, valueBytes), valuesOf(valueBytes)];
    const errors = {};
    const call = async () => {
      try {
        if (operation !== 'get') await client[operation](anyOf(keys), anyOf(values));
        else if ((await client.get(anyOf(keys)))?.length !== valueBytes) throw new Error('wrong value');
        return true;
      } catch (error) {
        const name = error.code ?? error.message;
        errors[name] = (errors[name] ?? 0) + 1;
        return false;
      }
    };
    const { histogram, succeeded, ...usage } = await closedLoop({ callers, seconds, call });
    const [p50Ms, p99Ms] = [50, 99].map((percent) => histogram.getValueAtPercentile(percent) / 1000);
    return { ...usage, calls: succeeded, errors, p50Ms, p99Ms };
  },
};

/** Each value size has its own keys, so that a get never finds a value from another case. */
function keysOf(count, valueBytes) {
  return Array.from({ length: count }, (_, i) => `bench-${valueBytes}-${String(i).padStart(8, '0')}`);
}

/** Many different strings: LevelDB would compress one repeated value to almost nothing. */
function valuesOf(bytes) {
  return Array.from({ length: valueCount }, () => randomBytes(bytes).toString('base64url').slice(0, bytes));
}

function anyOf(items) {
  return items[Math.floor(Math.random() * items.length)];
}

let current;

/** Keeps one client for all jobs, as an application does, unless the addresses change. */
async function clientFor(connection) {
  const identity = JSON.stringify(connection);
  if (current?.identity !== identity) {
    await current?.client.close();
    current = { identity, client: await libraries[connection.library](connection) };
  }
  return current.client;
}

process.on('message', async ({ connection, job, ...args }) => {
  process.send(await jobs[job](await clientFor(connection), args));
});
