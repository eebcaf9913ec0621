/** A call that has ended keeps nothing of its signal, and a store that is dropped keeps no socket. */
import { getEventListeners } from 'node:events';
import { connect as dial, createServer, type AddressInfo, type Socket } from 'node:net';
import { setImmediate } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { z } from 'zod';
import { collection } from '../../../src/libraries/collections/collection.ts';
import { connect, type Store } from '../../../src/client/connect.ts';
import { queue } from '../../../src/libraries/queue/queue.ts';
import { open } from '../../../src/embedded/open.ts';
import { startCluster, type TestCluster } from '../../start-cluster.ts';
import { all } from '../support/intercepted.ts';
import { refusal, startStub } from '../support/stub-node.ts';

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;
let cluster: TestCluster;

beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, partitions: 2 });
});
afterAll(async () => {
  setFlagsFromString('--no-expose-gc');
  await cluster.close();
});

type Options = { readonly signal: AbortSignal };

const people = (store: Store) =>
  collection(store, 'people', { schema: z.object({ name: z.string() }), indexes: { name: { fields: ['name'] } } });
const first = (items: AsyncIterable<unknown>) => items[Symbol.asyncIterator]().next();

async function leaveEarly(items: AsyncIterable<unknown>, count = 1): Promise<void> {
  for await (const _ of items) if ((count -= 1) === 0) return;
}

const calls: Record<string, (store: Store, options: Options) => Promise<unknown>> = {
  get: (store, options) => store.get('k', options),
  getMany: (store, options) => store.getMany(['a', 'b'], options),
  set: (store, options) => store.set('k', 'v', options),
  'refused set': (store, options) => store.set('k', 'v', { ...options, ifMatch: '"1-0"' }),
  burst: (store, options) =>
    Promise.allSettled(Array.from({ length: 200 }, (_, at) => store.set(`n/${at}`, 'v', options))),
  update: (store, options) => Promise.allSettled([1, 2, 3].map(() => store.update('u', () => 'v', options))),
  batch: (store, options) => store.batch([{ op: 'get', key: 'k' }], options),
  txn: (store, options) => store.txn({ then: [{ op: 'put', key: 't', value: 'v' }] }, options),
  transaction: (store, options) =>
    store.transaction(async (tx) => tx.set('t', String((await all(tx.scan('s/'))).length > 0)), options),
  deletePrefix: (store, options) => store.deletePrefix('d/', options),
  count: (store, options) => store.count('s/', options),
  page: (store, options) => store.page('s/', options),
  scan: (store, options) => all(store.scan('s/', options)),
  'scan that is left while it reads ahead': (store, options) => leaveEarly(store.scan('s/', options), 101),
  'abandoned scan': (store, options) => first(store.scan('s/', options)),
  watch: (store, options) => leaveEarly(store.watch('w/', { ...options, initial: true })),
  watchCursor: (store, options) => store.watchCursor(options),
  mirror: async (store, options) => (await store.mirror('w/', options)).close(),
  backup: (store, options) => leaveEarly(store.backup(options)),
  restore: (store, options) => store.restore(Buffer.alloc(100), options),
  status: (store, options) => store.status(options),
  cluster: (store, options) => store.cluster.stats(options),
  auth: (store, options) => store.auth.whoami(options),
  'collection write': (store, options) => people(store).set('1', { name: 'Ada' }, options),
  'collection listing': (store, options) => all(people(store).list(options)),
  'collection watch': (store, options) => leaveEarly(people(store).watch({ ...options, initial: true })),
  'keyed adds': (store, options) => {
    const jobs = queue(store, 'jobs');
    return Promise.allSettled([1, 2, 3].map((data) => jobs.add(data, { ...options, key: 'k' })));
  },
  'job result': async (store, options) => {
    const jobs = queue(store, 'jobs');
    return jobs.result((await jobs.add(0, options)).id, { ...options, timeoutMs: 20 });
  },
  'large get': (store, options) => store.get('large', options),
};

const listeners = (signal: AbortSignal): number => getEventListeners(signal, 'abort').length;
const shutdown = new AbortController();

/** Runs every call with a signal of its own. Returns the names of those that left a listener, and the signals. */
async function runAll(storeOf: () => Store, interrupt: (own: AbortController, store: Store) => unknown) {
  const listening: string[] = [];
  const signals = new Map<string, WeakRef<AbortSignal>>();
  for (const [name, call] of Object.entries(calls)) {
    const own = new AbortController();
    const signal = AbortSignal.any([shutdown.signal, own.signal]);
    const store = storeOf();
    const ended = call(store, { signal }).catch((error: unknown) => expect(error).not.toBeInstanceOf(TypeError));
    await Promise.all([ended, setImmediate().then(() => interrupt(own, store))]);
    if (listeners(signal) > 0) listening.push(name);
    signals.set(name, new WeakRef(signal));
  }
  const kept = (): string[] => {
    collect();
    return [...signals].flatMap(([name, signal]) => (signal.deref() === undefined ? [] : name));
  };
  return { listening, kept };
}

describe.each(['connect', 'open'])('a store from %s', (kind) => {
  let store: Store;
  beforeAll(async () => {
    const options = { timeoutMs: 30_000 };
    store = kind === 'open' ? await open(undefined, { temporary: true }) : connect(cluster.nodes[0]!.url, options);
    await Promise.all(Array.from({ length: 1200 }, (_, at) => store.set(`s/${at}`, 'v')));
    await store.set('large', 'v'.repeat(100_000));
    return () => store.close();
  });

  it('keeps nothing of the signal of a call that has succeeded or failed', async () => {
    const { listening, kept } = await runAll(
      () => store,
      () => undefined,
    );
    expect(listening).toEqual([]);
    await expect.poll(kept, { interval: 200, timeout: 10_000 }).toEqual([]);
  });

  it('keeps nothing of the signal of a call that was aborted', async () => {
    const { listening, kept } = await runAll(
      () => store,
      (own) => own.abort('stop'),
    );
    expect(listening).toEqual([]);
    await expect.poll(kept, { interval: 200, timeout: 10_000 }).toEqual([]);
  });
});

it('a call that its store has closed leaves no listener', async () => {
  const { listening } = await runAll(
    () => connect(cluster.nodes[0]!.url),
    (_, store) => store.close(),
  );
  expect(listening).toEqual([]);
});

it('nor does a stream whose consumer has stopped reading', async () => {
  const store = connect(cluster.nodes[0]!.url, { timeoutMs: 30_000 });
  const { signal } = new AbortController();
  await Promise.all([first(store.watch({ signal, bookmarks: true })), first(store.backup({ signal }))]);
  await store.close();
  expect(listeners(signal)).toBe(0);
});

it('a call that is aborted while it waits to retry leaves no timer', async () => {
  const node = await startStub(() => refusal('overloaded', { 'Retry-After': '50' }));
  const store = connect(node.url, { timeoutMs: 60_000 });
  onTestFinished(() => Promise.all([store.close(), node.close()]).then());
  const abortInPause = async (): Promise<WeakRef<AbortSignal>> => {
    const own = new AbortController();
    const call = store.get('k', { signal: own.signal }).catch(() => undefined);
    await expect.poll(() => node.requests.length).toBeGreaterThan(0);
    own.abort('stop');
    await call;
    return new WeakRef(own.signal);
  };
  const signal = await abortInPause();
  await expect.poll(() => (collect(), signal.deref() === undefined), { interval: 200, timeout: 10_000 }).toBe(true);
});

it('a store that is dropped without close() closes its connections', async () => {
  const sockets = new Set<Socket>();
  // The relay ignores the node's end of an idle connection, so only the client can close one.
  const relay = createServer((near) => {
    const far = dial(Number(new URL(cluster.nodes[0]!.url).port), '127.0.0.1').on('error', () => undefined);
    sockets.add(near.on('error', () => undefined).on('close', () => sockets.delete(near) && far.destroy()));
    near.pipe(far).pipe(near, { end: false });
  });
  await new Promise<void>((resolve) => relay.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void relay.close());
  const useAndDrop = async (): Promise<void> => {
    const store = connect(`127.0.0.1:${(relay.address() as AddressInfo).port}`, { discovery: false });
    for (const call of Object.values(calls)) await call(store, { signal: shutdown.signal }).catch(() => undefined);
    await store.withLock('l', () => undefined);
  };
  await useAndDrop();
  expect(sockets.size).toBeGreaterThan(0);
  await expect.poll(() => (collect(), sockets.size), { interval: 200, timeout: 15_000 }).toBe(0);
});
