/** `close({ drainMs })` lets the calls in flight finish, and ends watches without an error. */
import { setImmediate } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { z } from 'zod';
import { collection } from '../../../src/libraries/collections/collection.ts';
import { connect, type Store } from '../../../src/client/connect.ts';
import { queue } from '../../../src/libraries/queue/queue.ts';
import { open } from '../../../src/embedded/open.ts';
import { startCluster, type TestCluster } from '../../start-cluster.ts';
import { all, gate } from '../support/intercepted.ts';
import { startStub } from '../support/stub-node.ts';

/** A test that waited for this long would fail. */
const patient = { drainMs: 3_600_000 };
let cluster: TestCluster;
let stores = 0;

beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, partitions: 2 });
});
afterAll(() => cluster.close());

function client(): Store {
  const store = connect(cluster.nodes[0]!.url, { timeoutMs: 30_000 });
  onTestFinished(() => store.close());
  return store.namespace(`${(stores += 1)}/`);
}

const embedded = async (): Promise<Store> => (await open(undefined, { temporary: true })).namespace('n/');
const fill = (store: Store) => Promise.all(Array.from({ length: 300 }, (_, at) => store.set(`s/${at}`, 'v')));

describe.each([
  ['a client', client],
  ['an embedded store', embedded],
])('%s', (_, start) => {
  it('finishes its calls, ends its watches, and refuses new calls', async () => {
    const store = await start();
    await fill(store);
    const [lock, lease, mirror] = await Promise.all([store.lock('held'), store.lease(), store.mirror('w/')]);
    const watches = [store.watch('w/', { initial: true }), store.election('e').observe()].map((events) =>
      events[Symbol.asyncIterator](),
    );
    await Promise.all(watches.map((events) => events.next()));
    const ends = watches.map((events) => events.next());
    const standby = store.lock('held').catch((error: unknown) => error);
    const calls = [
      fill(store),
      store.getMany(Array.from({ length: 600 }, (_, at) => `s/${at}`)),
      store.get('s/1'),
      store.count('s/'),
      store.deletePrefix('d/'),
      store.watchCursor(),
      store.cluster.stats(),
      store.leases.get(lease.id),
      lock.set('fenced', 'v'),
      lease.revoke(),
    ];
    const closing = store.close(patient);
    await expect(store.set('late', 'v')).rejects.toMatchObject({ code: 'closed', outcome: 'not_applied' });
    await expect(store.get('late')).rejects.toMatchObject({ code: 'closed' });
    await expect(store.count()).rejects.toMatchObject({ code: 'closed' });
    await expect(all(store.scan())).rejects.toMatchObject({ code: 'closed' });
    await expect(all(store.watch())).rejects.toMatchObject({ code: 'closed' });
    expect(await Promise.all(ends)).toMatchObject([{ done: true }, { done: true }]);
    await Promise.all([...calls, closing, mirror.finished]);
    expect([await standby, mirror.error, lock.signal.aborted]).toMatchObject([{ code: 'closed' }, undefined, true]);
  });
});

const people = (store: Store) =>
  collection(store, 'people', {
    schema: z.object({ name: z.string() }),
    indexes: { name: { fields: ['name'], unique: true } },
  });

/** Each makes further calls once the store has begun to close. */
const compounds: Record<string, (store: Store) => Promise<unknown>> = {
  transaction: (store) => store.transaction(async (tx) => tx.set('t', String((await all(tx.scan('s/'))).length))),
  update: (store) => store.update('u', async () => String(await store.count('s/'))),
  withLock: (store) =>
    store.withLock('l', async (lock) => {
      await store.set('a', 'v');
      await lock.transaction(async (tx) => tx.set('b', String(await tx.has('a'))));
      lock.signal.throwIfAborted();
    }),
  'a loop over a scan': async (store) => {
    for await (const { key } of store.scan('s/', { pageSize: 2, limit: 5 })) await store.delete(key);
  },
  backup: (store) => all(store.backup()),
  'a lookup in a collection': (store) => people(store).by('name').get('nobody'),
  'a listing of a collection': (store) => all(people(store).by('name').list()),
  'keyed adds to a queue': (store) => {
    const jobs = queue(store, 'jobs');
    return Promise.all([1, 2].map((data) => jobs.add(data, { key: 'k' })));
  },
};

it.each(Object.keys(compounds))('%s runs to its end', async (name) => {
  const store = client();
  await Promise.all([fill(store), people(store).buildIndexes()]);
  await Promise.all([compounds[name]!(store), store.close(patient)]);
});

it('calls that keep coming neither delay the end nor have an unknown outcome', async () => {
  const store = client();
  const { opened, open: release } = gate();
  const keepCalling = async (call: () => Promise<unknown>): Promise<unknown> => {
    for (;;) await call();
  };
  const loops = [() => store.increment('i'), () => store.update('u', () => 'v')].map((call) =>
    keepCalling(call).catch((error: unknown) => error),
  );
  const held = store.withLock('l', () => opened);
  const closing = store.close(patient);
  await store.get('k');
  release();
  await Promise.all([held, closing]);
  const refused = { code: 'closed', outcome: 'not_applied' };
  expect(await Promise.all(loops)).toMatchObject([refused, refused]);
});

it("a function that holds its lock while it watches ends, and a queue's worker stops", async () => {
  const store = client();
  const [watching, working] = [gate(), gate()];
  const jobs = queue(store, 'jobs');
  const errors: unknown[] = [];
  const worker = jobs.work(working.open, { onError: (error) => errors.push(error) });
  const leading = store.withLock('leader', async (lock) => {
    for await (const _ of store.watch('w/', { initial: true })) watching.open();
    await lock.set('state', 'stopped');
  });
  await Promise.all([jobs.add(1), watching.opened, working.opened]);
  await Promise.all([leading, store.close(patient), store.close().then(() => worker.stop())]);
  expect(errors).toEqual([]);
});

it('a second close() waits for the first', async () => {
  const store = client();
  await Promise.all([store.set('k', 'v'), store.close(patient), store.close()]);
});

async function withStuckWrite(): Promise<{ store: Store; write: Promise<unknown> }> {
  const node = await startStub(() => 'never');
  onTestFinished(() => node.close());
  const store = connect(node.url, { timeoutMs: 60_000 });
  const write = store.set('k', 'v').catch((error: unknown) => error);
  while (node.requests.length === 0) await setImmediate();
  return { store, write };
}

it('a call that outlasts drainMs fails with closed', async () => {
  const { store, write } = await withStuckWrite();
  await store.close({ drainMs: 10 });
  expect(await write).toMatchObject({ code: 'closed', outcome: 'unknown' });
});

it.each(['SIGTERM', 15, null, new Error('failed'), new Event('abort')])(
  'ignores the stray argument %s',
  async (stray) => {
    const store = client();
    await Promise.resolve(stray).then(store.close.bind(store));
    await expect(store.get('k')).rejects.toMatchObject({ code: 'closed' });
  },
);

it('refuses an invalid drainMs, and stays open', async () => {
  const store = client();
  await expect(store.close({ drainMs: '5s' as never })).rejects.toMatchObject({ code: 'invalid_argument' });
  await store.set('k', 'v');
});
