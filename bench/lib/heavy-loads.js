/**
 * The loads of `npm run bench -- neighbours`. `prepare` runs before the measurement. It returns `{ callers, call }` for
 * a steady load or `{ burst }`, a list of calls that start together. With `isTimed`, the load begins by itself as
 * `prepare` ends. `cleanUp` runs in another process, after that of the load has been killed.
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { anyOf, below, checkValues, keyOf, numbersBelow, values } from './application.js';
import { ConnectionPool, isSuccess } from './connection-pool.js';
import { inParallel } from './requests.js';
import { toWire } from './wire.js';

/** etcd accepts 128 operations in a transaction. */
const batchKeys = 100;
const longTtlSeconds = 3600;
const floodConnections = 1026;
/** etcd extends a shorter TTL to two seconds. */
const ttlMsMin = 2000;
/** etcd takes whole seconds, so its leases expire up to this long before or after the chosen moment. */
const roundingMs = 500;

/** Concurrent calls share requests, so the code that handles a request runs far less often than a call. */
const sharedWarmUpCalls = 100_000;

const namesOf = (prefix, count) => numbersBelow(Math.ceil(count)).map((number) => prefix + number);

function inBatches(keys, write) {
  const starts = numbersBelow(Math.ceil(keys.length / batchKeys)).map((batch) => batch * batchKeys);
  return inParallel(starts, 16, (start) => write(keys.slice(start, start + batchKeys)));
}

/** Each key gets a value of its own, because storage would compress a repeated one. */
export function fill(client, keys) {
  return inBatches(keys, (batch) => client.setEach(batch.map((key) => ({ key, value: anyOf(values) }))));
}

/** Grants a lease for each key, and attaches the key to it. */
async function leaseEach(client, keys, ttlMs) {
  const leases = [];
  await inParallel(keys, 32, async (key) => {
    const lease = await client.grantMs(ttlMs());
    await client.setLeased(key, anyOf(values), lease);
    leases.push(lease);
  });
  return leases;
}

async function waitUntilGone(client, prefix) {
  while ((await client.count(prefix)) > 0) await sleep(250);
}

/** A random prefix of 10 ** `digits` preloaded keys, or of all if there are fewer. */
export function anyRange(keys, digits) {
  const size = 10 ** digits;
  const first = below(Math.max(1, Math.floor(keys / size))) * size;
  return { prefix: keyOf(first).slice(0, -digits), size: Math.min(keys, size) };
}

/** Prepares a steady load of `clients` with `callersEach`, which repeat `call(client, keys)`. */
export function steady({ clients: count, callersEach = 1, warmUpCalls = sharedWarmUpCalls }, call) {
  return async ({ connectMany, keys }) => {
    const clients = await connectMany(count);
    return { callers: count * callersEach, call: (caller) => call(clients[caller % count], keys), warmUpCalls };
  };
}

/** In the default order. `large` comes last, because etcd's file keeps the size that it reaches. */
export const loads = {
  quiet: { title: 'none', prepare: () => ({ burst: [] }) },

  revoke: {
    title: '20 clients revoke 2,000 leases at once',
    async prepare({ connectMany, keys }) {
      const clients = await connectMany(20);
      const leases = await leaseEach(clients[0], namesOf('revoked/', keys / 100), () => longTtlSeconds * 1000);
      return { burst: leases.map((lease, at) => () => clients[at % clients.length].endLease(lease)) };
    },
  },

  scan: {
    title: '8 clients scan 10,000 keys at a time',
    prepare: steady({ clients: 8, warmUpCalls: 50 }, async (client, keys) => {
      const { prefix, size } = anyRange(keys, 4);
      checkValues(await client.list(prefix), size);
    }),
  },

  count: {
    title: '8 clients count all keys',
    prepare: steady({ clients: 8, warmUpCalls: 200 }, async (client, keys) =>
      assert.equal(await client.count('item/'), keys),
    ),
  },

  start: {
    title: '200 clients start, each with a lease and five mirrors',
    async prepare({ connect, connectMany, keys }) {
      // Loads the library's code.
      await connectMany(1);
      const start = async (key) => {
        const client = await connect();
        const register = async () => {
          const lease = await client.holdLease(10);
          await client.setLeased(key, anyOf(values), lease.id);
        };
        await Promise.all([register(), ...numbersBelow(5).map(() => client.holdMirror(anyRange(keys, 2).prefix))]);
      };
      return { burst: namesOf('started/', keys / 1000).map((key) => () => start(key)) };
    },
    cleanUp: (client) => waitUntilGone(client, 'started/'),
  },

  backup: {
    title: 'one client takes backups',
    prepare: steady({ clients: 1, warmUpCalls: 1 }, async (client) => assert((await client.backUp()) > 0)),
  },

  small: {
    title: '16 clients with 128 callers each set small values',
    prepare: steady({ clients: 16, callersEach: 128 }, (client, keys) => client.set(keyOf(below(keys)), anyOf(values))),
  },

  hot: {
    title: '64 clients with 8 callers each get and set one key',
    prepare: steady({ clients: 64, callersEach: 8 }, (client) =>
      Math.random() < 0.5 ? client.get(keyOf(0)) : client.set(keyOf(0), anyOf(values)),
    ),
  },

  http: {
    title: '1,026 connections put and get over plain HTTP',
    async prepare({ library, urls, keys }) {
      const pools = urls.map((url) => new ConnectionPool({ url, connections: floodConnections / urls.length }));
      await Promise.all(pools.map((pool) => pool.ready()));
      const requests = urls.map((url) =>
        numbersBelow(10_000).map((number) => {
          const value = number % 2 === 0 ? anyOf(values) : undefined;
          return toWire(url, plainRequests[library](keyOf(below(keys)), value));
        }),
      );
      const send = async (at) => isSuccess(await pools[at].request(anyOf(requests[at])));
      return { callers: floodConnections, call: (caller) => send(caller % urls.length) };
    },
  },

  delete: {
    title: 'one client deletes a prefix of 100,000 keys',
    async prepare({ connect, keys }) {
      const client = await connect();
      await fill(client, namesOf('deleted/', keys / 2));
      return { burst: [async () => assert((await client.deletePrefix('deleted/')) > 0)] };
    },
  },

  expiry: {
    title: '40,000 keys and 2,000 leases expire at once',
    async prepare({ connect, keys }) {
      const client = await connect();
      // The moment is chosen before the writes. If they take too long, they are repeated for a later one.
      for (let allowedMs = 2 * ttlMsMin + keys / 20; ; allowedMs *= 2) {
        const expiresAt = performance.now() + allowedMs;
        const leftMs = () => Math.round(expiresAt - performance.now());
        const ttlMs = () => Math.max(ttlMsMin, leftMs());
        await inBatches(namesOf('expiring/', keys / 5), (batch) => client.setExpiring(batch, anyOf(values), ttlMs()));
        await leaseEach(client, namesOf('leased/', keys / 100), ttlMs);
        if (leftMs() > ttlMsMin) {
          await sleep(leftMs() - roundingMs);
          return { burst: [() => waitUntilGone(client, 'leased/')], isTimed: true };
        }
        await waitUntilGone(client, 'leased/');
      }
    },
  },

  large: {
    title: '16 callers set 1 MB',
    async prepare({ connectMany }) {
      const [client] = await connectMany(1);
      const largeValues = numbersBelow(16).map(() => randomBytes(1_000_000));
      return { callers: 16, call: () => client.set(`large/${below(64)}`, anyOf(largeValues)), warmUpCalls: 64 };
    },
    cleanUp: (client) => client.deletePrefix('large/'),
  },
};

/** Further loads, which only `npm run bench -- release` runs. */
export const busyLoads = {
  sets: {
    title: 'one client with 512 callers sets small values',
    prepare: steady({ clients: 1, callersEach: 512 }, (client, keys) => client.set(keyOf(below(keys)), anyOf(values))),
  },

  gets: {
    title: 'one client with 512 callers gets small values',
    prepare: steady({ clients: 1, callersEach: 512 }, async (client, keys) =>
      checkValues([await client.get(keyOf(below(keys)))], 1),
    ),
  },
};

const base64 = (text) => text && Buffer.from(text).toString('base64');

/** A put, or without a value a get. Flotilla's nodes forward it, as they would behind a load balancer. */
const plainRequests = {
  flotilla: (key, value) => ({
    method: value === undefined ? 'GET' : 'PUT',
    path: `/v1/kv/${key}`,
    headers: { 'Flotilla-Route': 'forward' },
    body: value,
  }),
  etcd3: (key, value) => ({
    method: 'POST',
    path: value === undefined ? '/v3/kv/range' : '/v3/kv/put',
    body: JSON.stringify({ key: base64(key), value: base64(value) }),
  }),
};
