/**
 * The calls of a collection with a unique and a plain index, and the same by hand on etcd. `loops.js` explains their
 * form.
 */
import assert from 'node:assert/strict';
import { z } from 'zod';
import { anyOf, below, keyOf, numbersBelow, values } from '../application.js';
import { importEntry } from '../checkout.js';
import { inParallel } from '../requests.js';
import { anyPrefix } from './key-calls.js';
import { timeoutMs } from './rows.js';

const schema = z.object({ email: z.string(), team: z.string(), note: z.string() });
const indexes = { email: { fields: ['email'], unique: true }, team: { fields: ['team'] } };
const recordsPerPreload = 100;

function itemOf(number) {
  const value = { email: `user-${number}@example.com`, team: `team-${below(100)}`, note: anyOf(values) };
  return { id: keyOf(number), value };
}

const itemsFrom = (first, count) => numbersBelow(count).map((at) => itemOf(first + at));

/** Each resolves to a function that declares a collection by its name. */
const clients = {
  async flotilla({ urls, checkout }) {
    const store = (await importEntry('.', checkout)).connect(urls, { timeoutMs });
    const { collection } = await importEntry('./collections', checkout);
    return async (name) => {
      const users = collection(store, name, { schema, indexes });
      await users.buildIndexes();
      return {
        insert: ({ id, value }) => users.insert(id, value),
        insertMany: (items) => users.insertMany(items),
        async list(startsWith) {
          const items = [];
          for await (const item of users.list({ startsWith })) items.push(item);
          return items;
        },
        counts: () => Promise.all([users.count(), users.by('email').count(), users.by('team').count()]),
      };
    };
  },

  async etcd3({ urls }) {
    const { Etcd3 } = await import('etcd3');
    // A listing is one response, which gRPC would refuse above 4 MiB.
    const grpcOptions = { 'grpc.max_receive_message_length': -1, 'grpc-node.flow_control_window': 16 * 2 ** 20 };
    const etcd = new Etcd3({ hosts: urls, grpcOptions });
    return (name) => byHand(etcd, name);
  },
};

/** An insert is one transaction without a read, on the condition that the id and the email are both new. */
function byHand(etcd, name) {
  const keyIn = (part, rest) => Buffer.from(`${name}/${part}/${rest}`);
  const isNew = (key) => ({ key, target: 'Create', result: 'Equal', create_revision: 0 });
  const put = (key, value) => ({ request_put: { key, value: Buffer.from(value) } });
  const insertMany = async (items) => {
    const txn = { compare: [], success: [] };
    for (const { id, value } of items) {
      const user = schema.parse(value);
      const record = keyIn('record', id);
      const email = keyIn('email', user.email);
      txn.compare.push(isNew(record), isNew(email));
      txn.success.push(put(record, JSON.stringify(user)), put(email, id), put(keyIn('team', `${user.team}/${id}`), ''));
    }
    assert((await etcd.kv.txn(txn)).succeeded);
  };
  const idAt = keyIn('record', '').length;
  const count = (part) => etcd.getAll().prefix(keyIn(part, '')).count();
  return {
    insert: (item) => insertMany([item]),
    insertMany,
    async list(startsWith) {
      const { kvs } = await etcd.getAll().prefix(keyIn('record', startsWith)).exec();
      return kvs.map(({ key, value }) => ({ id: key.toString('utf8', idAt), value: schema.parse(JSON.parse(value)) }));
    },
    counts: () => Promise.all(['record', 'email', 'team'].map(count)),
  };
}

/** `write(users, items)` inserts the `size` items of one call. */
function inserting(write) {
  return async (declare, { name, size = 1 }) => {
    const users = await declare(name);
    let inserted = 0;
    return {
      call() {
        inserted += size;
        return write(users, itemsFrom(inserted - size, size));
      },
      verify: async () => assert.deepEqual(await users.counts(), [inserted, inserted, inserted]),
    };
  };
}

/** The collection that all listings read. */
let listed;

async function preloaded(declare, { keys }) {
  const users = await declare('listed');
  await inParallel(numbersBelow(keys / recordsPerPreload), 4, (batch) =>
    users.insertMany(itemsFrom(batch * recordsPerPreload, recordsPerPreload)),
  );
  return users;
}

export const collections = {
  clients,
  operations: {
    insert: inserting((users, [item]) => users.insert(item)),
    insertMany: inserting((users, items) => users.insertMany(items)),
    async list(declare, row) {
      listed ??= await preloaded(declare, row);
      return {
        async call() {
          const items = await listed.list(anyPrefix(row));
          assert(items.length === row.size && items.every(({ value }) => value.note.length > 0), 'wrong records');
        },
      };
    },
  },
};
