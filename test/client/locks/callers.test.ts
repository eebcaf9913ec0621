/** What locks, leases and workers keep of their caller: its async context, and nothing of its signal. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { getEventListeners } from 'node:events';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { Store } from '../../../src/client/connect.ts';
import { queue } from '../../../src/libraries/queue/queue.ts';
import { open } from '../../../src/embedded/open.ts';

const caller = new AsyncLocalStorage<string>();
let store: Store;
beforeAll(async () => void (store = await open()));
afterAll(() => store.close());

const contextAtAbort = (signal: AbortSignal): Promise<string | undefined> =>
  new Promise((resolve) => signal.addEventListener('abort', () => resolve(caller.getStore())));

it('the signals of locks and leases abort in the context of the call that created them', async () => {
  const own = await open();
  const held = await Promise.all([
    caller.run('lock', () => own.lock('a')),
    caller.run('lease', () => own.lease()),
    caller.run('campaign', () => own.election('b').campaign()),
  ]);
  const contexts = Promise.all(held.map(({ signal }) => contextAtAbort(signal)));
  await caller.run('close', () => own.close());
  expect(await contexts).toEqual(['lock', 'lease', 'campaign']);
});

it('the function of withLock runs in the context of its call', async () => {
  const names = Array.from({ length: 20 }, (_, n) => String(n));
  const contexts = names.map((name) => caller.run(name, () => store.withLock('shared', () => caller.getStore())));
  expect(await Promise.all(contexts)).toEqual(names);
});

it("a job's signal aborts in the context that started its worker", async () => {
  const jobs = queue<number>(store, 'q');
  let onStarted: (handling: [string | undefined, Promise<string | undefined>]) => void;
  const started = new Promise<Parameters<typeof onStarted>[0]>((resolve) => (onStarted = resolve));
  const worker = caller.run('worker', () =>
    jobs.work(async ({ signal }) => {
      const aborted = contextAtAbort(signal);
      onStarted([caller.getStore(), aborted]);
      await aborted;
    }),
  );
  await caller.run('add', () => jobs.add(1));
  const [inHandler, atAbort] = await started;
  await caller.run('stop', () => worker.stop({ timeoutMs: 1 }));
  expect([inHandler, await atAbort]).toEqual(['worker', 'worker']);
});

it.each<[string, (signal: AbortSignal) => Promise<unknown>]>([
  ['a lock that is held', (signal) => store.lock('held', { signal })],
  ['a wait that timed out', (signal) => store.lock('held', { signal, timeoutMs: 20 }).catch(() => undefined)],
  ['a failed try', (signal) => store.tryLock('held', { signal })],
  ['a lease', (signal) => store.lease({ signal }).then((lease) => lease.revoke({ signal }))],
  ['a campaign', (signal) => store.election('won').campaign('', { signal })],
  ['batched calls', (signal) => Promise.all(['a', 'b', 'c'].map((key) => store.set(key, 'v', { signal })))],
  [
    'the observer of a disposed election',
    async (signal) => {
      const election = store.election('observed');
      await election.observe({ signal })[Symbol.asyncIterator]().next();
      await election[Symbol.asyncDispose]();
    },
  ],
])('%s leaves no listener on the signal', async (_, call) => {
  const { signal } = new AbortController();
  await call(signal);
  expect(getEventListeners(signal, 'abort')).toEqual([]);
});
