/** The calls and workers of a queue, when a transaction's function makes or starts them. */
import { randomUUID } from 'node:crypto';
import { beforeEach, expect, it } from 'vitest';
import type { Store } from '../../../src/client/connect.ts';
import { queue, type Queue } from '../../../src/libraries/queue/queue.ts';
import { all, gate } from '../../client/support/intercepted.ts';
import { useLibraryStore } from '../../client/support/store-setup.ts';
import { work } from './queue-workers.ts';

let root: Store;
let store: Store;
let jobs: Queue<number>;
useLibraryStore((own) => (root = own));
beforeEach(() => {
  store = root.namespace(`${randomUUID()}/`);
  jobs = queue<number>(store, 'q', { keepFor: '1h', attempts: 1 });
});

it.each<[string, () => Promise<unknown>]>([
  ['add', () => jobs.add(2)],
  ['cancel', () => jobs.cancel('x')],
  ['pause', () => jobs.pause()],
])('refuses %s, and names it', async (name, call) => {
  await jobs.add(1, { id: 'x' });
  await expect(store.transaction(call)).rejects.toThrow(`q.${name} was called inside a transaction`);
  expect(await jobs.status()).toMatchObject({ counts: { waiting: 1 }, paused: false });
});

it.each<[string, () => Promise<unknown>, object]>([
  ['get', () => jobs.get('x'), { data: 1 }],
  ['list', () => all(jobs.list({ state: 'waiting' })), [{ data: 1 }]],
  ['deadLetters', () => all(jobs.deadLetters()), []],
  ['counts', () => jobs.counts(), { waiting: 1 }],
  ['result', () => jobs.result('x', { timeoutMs: 0 }).catch((error: unknown) => error), { code: 'deadline_exceeded' }],
])('serves %s, which other callers may share, and fails the transaction', async (name, call, expected) => {
  await jobs.add(1, { id: 'x' });
  let shared: Promise<unknown> | undefined;
  const committing = store.transaction(async (tx) => {
    await (shared ??= call());
    tx.set('k', '');
  });
  await expect(committing).rejects.toThrow(`q.${name} was called inside a transaction`);
  expect([await shared, await store.has('k')]).toMatchObject([expected, false]);
});

it('makes calls outside the transaction on request', async () => {
  await store.transaction(async () => {
    await store.outsideTransaction(() => jobs.add(1, { key: 'k' }));
    expect(await store.outsideTransaction(() => jobs.counts())).toMatchObject({ waiting: 1 });
    expect(await all(store.outsideTransaction(() => jobs.list({ state: 'waiting' })))).toMatchObject([{ data: 1 }]);
  });
});

it('runs a worker and its handlers outside the transaction that started it', async () => {
  await jobs.add(1, { id: 'x' });
  await store.transaction(async () => {
    const { errors, runs } = work(jobs, () => store.set('k', '').then(() => 'done'));
    await expect.poll(() => runs.length + errors.length).toBeGreaterThan(0);
    expect(errors).toEqual([]);
    expect(await store.outsideTransaction(() => jobs.result('x'))).toBe('done');
  });
});

it('aborts a handler outside the transaction that stops its worker', async () => {
  await jobs.add(1);
  let cleaning: Promise<unknown> | undefined;
  const { worker, started } = work(jobs, ({ signal }) => {
    signal.addEventListener('abort', () => void (cleaning = store.set('k', '').catch(String)));
    return gate().opened;
  });
  await started();
  await store.transaction(() => worker.stop({ timeoutMs: 0 }));
  expect(await cleaning).toHaveProperty('etag');
});
