/** The application process of `cold`. A job makes one call for each of its `parts`, and every call checks its result. */
import assert from 'node:assert/strict';
import { anyOf, checkValues, numbersBelow, serveJobs, values } from './application.js';
import { closedLoop } from './closed-loop.js';
import { libraries } from './libraries.js';
import { inParallel } from './requests.js';

/** A prime. Its multiples visit every key once, scattered over the whole range. */
const loadStride = 2_654_435_761n;
const revokingClients = 20;
const leaseTtlSeconds = 3600;
const timeoutMs = 60_000;

/** The first two folders hold two fifths of the keys each. Without its last n digits, a key is a prefix of 10^n keys. */
const keyOf = (number, keys) => `cold/${Math.floor((5 * number) / (2 * keys))}/${String(number).padStart(8, '0')}`;
const prefixOf = ({ part, size, keys }) => keyOf(part * size, keys).slice(0, -Math.log10(size));

let revokers;
let leases = [];

/** Each gets the number of a `part` of `size` keys. */
const calls = {
  load(client, { part, size, keys }) {
    const numbers = numbersBelow(size).map((at) => Number((BigInt(part * size + at) * loadStride) % BigInt(keys)));
    return client.setEach(numbers.map((number) => ({ key: keyOf(number, keys), value: anyOf(values) })));
  },
  count: async (client, which) => assert.equal(await client.count(prefixOf(which)), which.size),
  list: async (client, which) => checkValues(await client.list(prefixOf(which)), which.size),
  listKeys: async (client, which) => assert.equal((await client.listKeys(prefixOf(which))).length, which.size),
  get: async (client, { part, keys }) => checkValues([await client.get(keyOf(part, keys))], 1),
  insert: (client, { part, keys }) => client.set(`new/${keyOf(part, keys)}`, anyOf(values)),
  overwrite: (client, { part, keys }) => client.set(keyOf(part, keys), anyOf(values)),
  async deleteFolder(client, { part, size, library }) {
    const deleted = await client.deletePrefix(`cold/${part}/`);
    // etcd may give up on the request before it has applied it. etcd3 then repeats it, and that finds no keys.
    if (library === 'etcd3' && deleted === 0) console.error('etcd3 repeated a prefix delete');
    else assert.equal(deleted, size);
  },
  async revoke(client, { part, size }) {
    const burst = leases.slice(part * size, (part + 1) * size);
    await Promise.all(burst.map((id, at) => revokers[at % revokingClients].endLease(id)));
    assert.deepEqual(await client.listKeys(`leased/${part}/`), []);
  },
};

serveJobs({
  operations: {},
  setups: {
    /** Grants `count` leases, each with one key. */
    async grant(client, { library, urls, checkout, count, size }) {
      const connect = () => libraries[library](urls, { checkout, timeoutMs });
      revokers = await Promise.all(numbersBelow(revokingClients).map(connect));
      leases = [];
      await inParallel(numbersBelow(count), 64, async (at) => {
        leases[at] = await client.grant(leaseTtlSeconds);
        await client.setLeased(`leased/${Math.floor(at / size)}/${at}`, anyOf(values), leases[at]);
      });
    },
    async callEach(client, { library, operation, parts, size, keys, callers, seconds }) {
      const { succeeded, ...run } = await closedLoop({
        callers,
        seconds,
        call: () => calls[operation](client, { part: parts.pop(), size, keys, library }),
        isDone: () => parts.length === 0,
      });
      return { calls: succeeded, seconds: run.seconds, cpuMicros: run.cpuMicros };
    },
  },
});
