/** The loads of `npm run bench -- release --costs`. They have the form of those in `heavy-loads.js`. */
import { randomUUID } from 'node:crypto';
import { z } from 'zod';
import { anyOf, below, checkValues, keyOf, numbersBelow, values } from './application.js';
import { fill } from './heavy-loads.js';

const callers = 16;
const keysPerGetMany = 5;
const users = {
  schema: z.object({ email: z.string(), team: z.string(), note: z.string() }),
  indexes: { email: { fields: ['email'], unique: true }, team: { fields: ['team'] } },
};

/** One client, whose `callers` repeat the function that `open(client, keys)` returns. */
function oneClient(load, open) {
  return async ({ connectMany, keys }) => {
    const [client] = await connectMany(1);
    return { ...load, call: await open(client, keys) };
  };
}

/** A lone caller shares no request with another, so the requests of a call can be counted. */
const alone = { callers: 1, warmUpCalls: 500 };

export const costLoads = {
  get: {
    title: 'get',
    prepare: oneClient(
      { callers },
      (client, keys) => async () => checkValues([await client.get(keyOf(below(keys)))], 1),
    ),
  },

  set: {
    title: 'set',
    prepare: oneClient({ callers }, (client, keys) => () => client.set(keyOf(below(keys)), anyOf(values))),
  },

  transaction: {
    title: 'a transaction that swaps two values',
    // Each caller has keys of its own, because conflicts would add a varying number of attempts.
    prepare: oneClient({ callers, warmUpCalls: 5000 }, (client, keys) => (caller) => {
      const pairs = Math.floor(keys / callers / 2);
      const first = 2 * (caller * pairs + below(pairs));
      return client.swap([keyOf(first), keyOf(first + 1)]);
    }),
  },

  insert: {
    title: 'an insert into a collection with a unique and a plain index',
    prepare: oneClient({ callers, warmUpCalls: 5000 }, async (client) => {
      const collection = await client.collection('users', users);
      await collection.buildIndexes();
      return () => {
        const id = randomUUID();
        return collection.insert(id, { email: `${id}@example.com`, team: `team-${below(100)}`, note: anyOf(values) });
      };
    }),
  },

  'many-tagged': {
    title: 'getMany of five keys in one partition',
    countsRequests: true,
    prepare: oneClient(alone, async (client) => {
      const tagged = numbersBelow(keysPerGetMany).map((number) => `{tagged}/${number}`);
      await fill(client, tagged);
      return async () => checkValues(await client.getMany(tagged), keysPerGetMany);
    }),
  },

  'many-spread': {
    title: 'getMany of five keys in any partitions',
    countsRequests: true,
    prepare: oneClient(alone, (client, keys) => async () => {
      const first = below(keys - keysPerGetMany);
      const spread = numbersBelow(keysPerGetMany).map((number) => keyOf(first + number));
      checkValues(await client.getMany(spread), keysPerGetMany);
    }),
  },
};
