/** A plain `close()` lets the writes that were issued finish, and nothing else delays it. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { collection } from '../../../src/libraries/collections/collection.ts';
import { connect } from '../../../src/client/connect.ts';
import { queue } from '../../../src/libraries/queue/queue.ts';
import { open } from '../../../src/embedded/open.ts';
import { z } from 'zod';
import { startStub } from '../support/stub-node.ts';

const closed = { code: 'closed' };

it('stores every write that was issued before it', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-close-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const store = await open(directory, { timeoutMs: 60_000 });
  const lock = await store.lock('report');
  const schema = z.object({ name: z.string() }).refine(async () => true);
  const writes = [
    ...Array.from({ length: 100 }, (_, i) => store.set(`own/${i}`, '')),
    store.setJson('own/json', 1),
    store.increment('own/counter'),
    store.batch([{ op: 'put', key: 'own/batch', value: '' }]),
    store.txn({ then: [{ op: 'put', key: 'own/txn', value: '' }] }),
    store.update('own/update', () => ''),
    store.transaction(async (tx) => tx.set('own/transaction', String(await tx.has('other')))),
    lock.set('own/fenced', ''),
    collection(store, 'users', { schema }).insert('ada', { name: 'Ada' }),
    queue(store, 'emails').add({ to: 'ada' }),
  ];
  await Promise.all([store.close(), ...writes]);

  const reopened = await open(directory, { timeoutMs: 60_000 });
  onTestFinished(() => reopened.close());
  expect(await reopened.count('own/')).toBe(107);
  expect(await collection(reopened, 'users', { schema }).get('ada')).toEqual({ name: 'Ada' });
  expect(await queue(reopened, 'emails').counts()).toMatchObject({ waiting: 1 });
});

/** An update that stays in flight until `finish` is called. */
async function storeWithSlowWrite() {
  const store = await open(undefined, { temporary: true, timeoutMs: 60_000 });
  let finish = (): void => undefined;
  const finished = new Promise<string>((resolve) => (finish = () => resolve('')));
  return { store, finish, slow: store.update('slow', () => finished) };
}

it('also finishes a write that it has accepted during its wait', async () => {
  const { store, finish, slow } = await storeWithSlowWrite();
  const closing = store.close();
  const accepted = store.update('accepted', async () => (await slow).text());
  finish();
  await expect(Promise.all([accepted, closing])).resolves.toBeDefined();
});

it('does not start the function of a withLock that gets its lock during the wait', async () => {
  const { store, finish } = await storeWithSlowWrite();
  const held = await store.lock('report');
  const waiting = store.withLock('report', () => 'started').catch((error: unknown) => error);
  const closing = store.close();
  await held.release();
  expect(await waiting).toMatchObject(closed);
  finish();
  await closing;
});

async function unresponsiveStore(timeoutMs: number) {
  const node = await startStub(() => 'never');
  onTestFinished(() => node.close());
  return connect(node.url, { timeoutMs });
}

it("waits for a write no longer than the store's timeout, and refuses new calls meanwhile", async () => {
  const store = await unresponsiveStore(200);
  const write = store.set('k', 'v', { timeoutMs: 60_000 }).catch((error: unknown) => error);
  const closing = store.close();
  await expect(store.set('late', '')).rejects.toMatchObject({ ...closed, outcome: 'not_applied' });
  await closing;
  expect(await write).toMatchObject(closed);
});

it('does not wait for reads, scans or watches', async () => {
  const store = await unresponsiveStore(60_000);
  const first = (items: AsyncIterable<unknown>) => items[Symbol.asyncIterator]().next();
  const calls = Promise.allSettled([store.get('k'), first(store.scan()), first(store.watch())]);
  await store.close();
  expect(await calls).toMatchObject(Array(3).fill({ status: 'rejected', reason: closed }));
});
