/** The calls of the `zones` benchmark. */
import { randomUUID } from 'node:crypto';
import { EventEmitter, once } from 'node:events';
import { collection } from '../../dist/libraries/collections/collection.js';
import { connect } from '../../dist/client/connect.js';
import { queue } from '../../dist/libraries/queue/queue.js';

const keyCount = 50;
const keyOf = (index) => `key/${index % keyCount}`;
const keysFrom = (index, length) => Array.from({ length }, (_, offset) => keyOf(index + offset));
const putsOf = (keys) => keys.map((key) => ({ op: 'put', key, value: '1' }));
const grant = ({ store }) => store.leases.grant({ ttl: '1h' });

export function preload(store) {
  return store.batch(putsOf(keysFrom(0, keyCount)));
}

function readAndWrite(store, keys) {
  return store.transaction(async (tx) => {
    await Promise.all(keys.map((key) => tx.get(key)));
    for (const key of keys) tx.set(key, '1');
  });
}

/** Only `call` is timed. It gets the results of `open`, which runs once, and of `prepare`, which runs before each. */
export const rows = {
  get: { title: '`get`', call: ({ store, index }) => store.get(keyOf(index)) },
  'stale-get': { title: 'Stale `get`', call: ({ store, index }) => store.get(keyOf(index), { consistency: 'stale' }) },
  set: { title: '`set`', call: ({ store, index }) => store.set(keyOf(index), '1') },
  delete: {
    title: '`delete`',
    prepare: ({ store, index }) => store.set(`old/${index}`, '1'),
    call: ({ store, index }) => store.delete(`old/${index}`),
  },
  increment: { title: '`increment`', call: ({ store, index }) => store.increment(keyOf(index)) },
  'get-many': { title: '`getMany` of 10 keys', call: ({ store, index }) => store.getMany(keysFrom(index, 10)) },
  batch: { title: '`batch` of 10 puts', call: ({ store, index }) => store.batch(putsOf(keysFrom(index, 10))) },
  txn: { title: '`txn` of two puts', call: ({ store, index }) => store.txn({ then: putsOf(keysFrom(2 * index, 2)) }) },
  'tagged-transaction': {
    title: '`transaction` on two keys with one tag',
    call: ({ store, index }) => readAndWrite(store, [`{${index}}/a`, `{${index}}/b`]),
  },
  transaction: {
    title: '`transaction` on any two keys',
    call: ({ store, index }) => readAndWrite(store, keysFrom(2 * index, 2)),
  },
  update: { title: '`update`', call: ({ store, index }) => store.update(keyOf(index), () => String(index)) },
  scan: { title: `\`scan\` of ${keyCount} keys`, call: ({ store }) => Array.fromAsync(store.scan({ prefix: 'key/' })) },
  count: { title: '`count`', call: ({ store }) => store.count({ prefix: 'key/' }) },
  'delete-prefix': {
    title: '`deletePrefix`',
    prepare: ({ store, index }) => store.set(`old/${index}`, '1'),
    call: ({ store }) => store.deletePrefix('old/'),
  },
  grant: { title: 'Grant a lease', call: grant },
  'keep-alive': {
    title: 'Renew a lease',
    prepare: grant,
    call: ({ store, prepared }) => store.leases.keepAlive(prepared.id),
  },
  revoke: {
    title: 'Put a key with a lease, and revoke it',
    prepare: grant,
    async call({ store, index, prepared: { id } }) {
      await store.set(`leased/${index}`, '1', { lease: id });
      await store.leases.revoke(id);
    },
  },
  lock: {
    title: '`withLock`',
    call: ({ store, index }) => store.withLock(`lock-${index % keyCount}`, () => undefined),
  },
  'watch-start': {
    title: 'Start a watch',
    async call({ store }) {
      const events = store.watch({ prefix: 'key/', bookmarks: true })[Symbol.asyncIterator]();
      await events.next();
      await events.return();
    },
  },
  'watch-event': {
    title: 'Write until its event',
    open: ({ store }) => store.mirror('key/'),
    call: ({ store, index, opened }) => Promise.all([once(opened, 'change'), store.set(keyOf(index), '1')]),
    close: (mirror) => mirror.close(),
  },
  mirror: { title: 'Open a mirror', call: async ({ store }) => (await store.mirror('key/')).close() },
  queue: {
    title: 'Add a job until it starts',
    open({ store }) {
      const jobs = queue(store, randomUUID());
      const starts = new EventEmitter();
      return { jobs, starts, worker: jobs.work(() => void starts.emit('start')) };
    },
    call: ({ index, opened: { jobs, starts } }) => Promise.all([once(starts, 'start'), jobs.add(index)]),
    close: ({ worker }) => worker.stop(),
  },
  collection: {
    title: 'Insert a record, and find it by an index',
    async open({ store }) {
      const schema = { '~standard': { version: 1, vendor: 'bench', validate: (value) => ({ value }) } };
      const users = collection(store, randomUUID(), { schema, indexes: { name: { fields: ['name'], unique: true } } });
      await users.buildIndexes();
      return users;
    },
    async call({ index, opened: users }) {
      await users.insert(String(index), { name: `user ${index}` });
      await users.by('name').get(`user ${index}`);
    },
  },
  connect: {
    title: '`connect`, `get`, `close`',
    async call({ urls, index }) {
      const store = connect(urls);
      await store.get(keyOf(index));
      await store.close();
    },
  },
};
