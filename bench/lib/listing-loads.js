/** The listings of `npm run bench -- release`. They have the form of those in `heavy-loads.js`. */
import assert from 'node:assert/strict';
import { anyOf, below, checkValues, keyOf, values } from './application.js';
import { anyRange, steady } from './heavy-loads.js';

const writers = 32;
const readers = 8;
const hotKeys = 1000;

function listing(digits, warmUpCalls) {
  return {
    title: `one caller lists ${(10 ** digits).toLocaleString('en-US')} keys`,
    prepare: steady({ clients: 1, warmUpCalls }, async (client, keys) => {
      const { prefix, size } = anyRange(keys, digits);
      checkValues(await client.list(prefix), size);
    }),
  };
}

export const listingLoads = {
  'list-10': listing(1, 10_000),
  'list-100': listing(2, 2000),
  'list-10000': listing(4, 50),

  'count-100': {
    title: 'one caller counts 100 keys',
    prepare: steady({ clients: 1, warmUpCalls: 5000 }, async (client, keys) => {
      const { prefix, size } = anyRange(keys, 2);
      assert.equal(await client.count(prefix), size);
    }),
  },

  listed: {
    title: '32 callers set 1,000 keys, which eight others keep listing',
    async prepare({ connectMany }) {
      const [writer, ...clients] = await connectMany(1 + readers);
      const { prefix } = anyRange(hotKeys, 3);
      const list = async (reader) => checkValues(await clients[reader].list(prefix), hotKeys);
      return {
        callers: writers,
        call: () => writer.set(keyOf(below(hotKeys)), anyOf(values)),
        beside: { callers: readers, call: list },
        warmUpCalls: 20_000,
      };
    },
  },
};
