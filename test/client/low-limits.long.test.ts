/** Calls that choose the sizes and timeouts of their own requests, against a node whose limits are far below the defaults. */
import Keyv from 'keyv';
import { beforeAll, expect, it, vi } from 'vitest';
import { z } from 'zod';
import { KeyvFlotilla } from '../../src/libraries/adapters/keyv.ts';
import { FlotillaLevel } from '../../src/libraries/adapters/level.ts';
import { collection } from '../../src/libraries/collections/collection.ts';
import { connect, type Store } from '../../src/client/connect.ts';
import { queue } from '../../src/libraries/queue/queue.ts';
import { runInProcess } from '../cli/in-process.ts';
import { startCluster } from '../start-cluster.ts';
import { all } from './support/intercepted.ts';

const ids = Array.from({ length: 120 }, (_, n) => `k${n}`).sort();

let url: string;
let store: Store;
beforeAll(async () => {
  const limits = { scanKeysMax: 7, jsonBytesMax: 4096, requestTimeoutMsMax: 10_000 };
  const cluster = await startCluster({ nodes: 1, partitions: 1, settings: { limits } });
  url = cluster.nodes[0]!.url;
  store = connect(url, { timeoutMs: 60_000 });
  await Promise.all(ids.map((id) => store.set(`plain/${id}`, '')));
  return () => store.close().finally(() => cluster.close());
});

it('scans, pages and mirrors', async () => {
  expect(await all(store.scan('plain/'))).toHaveLength(120);
  expect(await all(store.scan('plain/', { keysOnly: true, limit: 110 }))).toHaveLength(110);
  expect(await all(store.scan('plain/', { consistency: 'snapshot', end: 'plain/k103' }))).toHaveLength(6);
  expect((await store.page('plain/')).entries).toHaveLength(100);
  expect(await store.transaction((tx) => all(tx.scan('plain/')))).toHaveLength(120);
  await using mirror = await store.mirror('plain/');
  expect(mirror.size).toBe(120);
});

it.each<[string, (fresh: Store) => Promise<unknown>]>([
  ['a transaction', (fresh) => fresh.transaction(async (tx) => tx.set('timed', String(await tx.has('timed'))))],
  ['a prefix delete, which is sent only once', (fresh) => fresh.deletePrefix('none/')],
  ['a burst', (fresh) => Promise.all(ids.map((id) => fresh.get(`plain/${id}`)))],
  ['a mirror', async (fresh) => (await fresh.mirror('none/')).close()],
  ['a backup', (fresh) => all(fresh.backup())],
])('%s asks for no more time than the node allows', async (_, call) => {
  await using fresh = connect(url, { timeoutMs: 60_000 });
  await expect(call(fresh).then(() => 'served')).resolves.toBe('served');
});

it('a size that the application has set is still refused', async () => {
  const refused = { code: 'invalid_request' };
  await expect(all(store.scan('plain/', { pageSize: 8 }))).rejects.toMatchObject(refused);
  await expect(store.page('plain/', { limit: 8 })).rejects.toMatchObject(refused);
  await expect(store.transaction((tx) => all(tx.scan('plain/', { pageSize: 8 })))).rejects.toMatchObject(refused);
});

it('Level', async () => {
  const db = new FlotillaLevel(store, { namespace: 'level' });
  await Promise.all(ids.map((id) => db.put(id, '')));
  expect(await all(db.keys())).toEqual(ids);
  expect(await db.iterator().all()).toHaveLength(120);
  await db.clear();
  expect(await db.keys().all()).toEqual([]);
});

it('Keyv', async () => {
  const cache = new Keyv(new KeyvFlotilla(store));
  await Promise.all(ids.map((id) => cache.set(id, 1)));
  expect(await all(cache.iterator!(undefined))).toHaveLength(120);
  await cache.clear();
});

it('a collection', async () => {
  const schema = z.object({ n: z.number() });
  await collection(store, 'records', { schema }).setMany(ids.map((id) => ({ id, value: { n: 1 } })));
  const records = collection(store, 'records', { schema, indexes: { n: { fields: ['n'] } } });
  await records.buildIndexes();
  expect(await all(records.by('n').list())).toHaveLength(120);
  expect(await records.by('n').count()).toBe(120);
  expect((await records.page()).entries).toHaveLength(100);
  await expect(records.page({ limit: 8 })).rejects.toMatchObject({ code: 'invalid_request' });
  // Deleting the records directly leaves their entries to the sweep.
  await store.deletePrefix('records/records/');
  await records.set('last', { n: 1 });
  expect(await records.clear()).toBe(1);
  expect(await records.by('n').count()).toBe(0);
});

it('a queue', async () => {
  const jobs = queue(store, 'jobs');
  await Promise.all(ids.map((id) => jobs.add(id)));
  expect(await all(jobs.list({ state: 'waiting' }))).toHaveLength(120);
  expect(await jobs.clear({ state: 'waiting' })).toBe(120);
  await Promise.all(ids.slice(0, 20).map((id) => jobs.add(id)));
  const handler = vi.fn();
  const worker = jobs.work(handler);
  await expect.poll(() => handler.mock.calls.length).toBe(20);
  await worker.stop();
});

it.each(['scan', 'scan --marks', 'export'])('flotilla %s', async (command) => {
  const { code, stdout } = await runInProcess([...command.split(' '), '--prefix', 'plain/', '--server', url]);
  expect([code, stdout.match(/plain\/k/g)?.length]).toEqual([0, 120]);
});
