/** A consumer that computes for each item lets the event loop turn, or no lease of its process would be renewed. */
import { performance } from 'node:perf_hooks';
import Keyv from 'keyv';
import { beforeAll, describe, expect, it, vi } from 'vitest';
import { z } from 'zod';
import { KeyvFlotilla } from '../../src/libraries/adapters/keyv.ts';
import { FlotillaLevel } from '../../src/libraries/adapters/level.ts';
import { collection } from '../../src/libraries/collections/collection.ts';
import type { Store } from '../../src/client/connect.ts';
import { queue } from '../../src/libraries/queue/queue.ts';
import { useTemporaryStore } from './support/temporary-store.ts';

const ids = Array.from({ length: 60 }, (_, n) => `k${n}`);
/** A turn ends after 50 ms. */
const itemMs = 10;
const itemsPerTurnMax = 7;

let store: Store;
let beforeWrites: string;
useTemporaryStore((opened) => (store = opened));

const schema = z.object({ n: z.number() });
const records = () => collection(store, 'records', { schema, indexes: { n: { fields: ['n'] } } });
const cache = () => new Keyv(new KeyvFlotilla(store));
const level = () => new FlotillaLevel(store, { namespace: 'level' });

beforeAll(async () => {
  beforeWrites = await store.watchCursor('{a}');
  await store.txn({ then: ids.map((id) => ({ op: 'put', key: `{a}${id}`, value: '' })) });
  await records().buildIndexes();
  await records().setMany(ids.map((id) => ({ id, value: { n: 1 } })));
  await level().batch(ids.map((key) => ({ type: 'put', key, value: '' })));
  await Promise.all(ids.map((id) => queue(store, 'jobs').add(id)));
  await Promise.all(ids.map((id) => cache().set(id, 1)));
});

/** The clock never goes back, because a turn can outlast a test. */
let workedMs = 0;
const realNow = performance.now.bind(performance);
beforeAll(() => {
  const now = vi.spyOn(performance, 'now').mockImplementation(() => realNow() + workedMs);
  return () => now.mockRestore();
});

/** `work` moves the clock instead of computing. */
function busyConsumer() {
  const consumer = { items: 0, mostInOneTurn: 0, work };
  let inThisTurn = 0;
  function work(): void {
    if (inThisTurn === 0) setImmediate(() => (inThisTurn = 0));
    inThisTurn += 1;
    workedMs += itemMs;
    consumer.items += 1;
    consumer.mostInOneTurn = Math.max(consumer.mostInOneTurn, inThisTurn);
  }
  return consumer;
}

type Consume = (work: () => void) => Promise<unknown>;

function iterating(items: () => AsyncIterable<unknown>): Consume {
  return async (work) => {
    let count = 0;
    for await (const _ of items()) {
      work();
      if ((count += 1) === ids.length) return;
    }
  };
}

it.each<[string, Consume]>([
  ['a scan', iterating(() => store.scan('{a}'))],
  ['a watch', iterating(() => store.watch('{a}', { from: beforeWrites }))],
  ['the listing of a watch', iterating(() => store.watch('{a}', { initial: true }))],
  ['a scan in a transaction', (work) => store.transaction((tx) => iterating(() => tx.scan('{a}'))(work))],
  ['a collection', iterating(() => records().list())],
  ['an index', iterating(() => records().by('n').list())],
  ['the watch of a collection', iterating(() => records().watch({ initial: true }))],
  ['a queue', iterating(() => queue(store, 'jobs').list({ state: 'waiting' }))],
  ['Level', iterating(() => level().keys())],
  ['Keyv', iterating(() => cache().iterator!(undefined))],
  [
    'reads that a transaction remembers',
    (work) =>
      store.transaction(async (tx) => {
        await tx.getMany(ids);
        for (const id of ids) await tx.get(id).then(work);
      }),
  ],
  [
    'reads of an embedded store that it answers during the work',
    async (work) => {
      for (const id of ids) {
        const reading = store.get(id, { consistency: 'stale' });
        await new Promise((resolve) => process.nextTick(resolve));
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
        work();
        await reading;
      }
    },
  ],
  [
    'the listener of a mirror',
    async (work) => {
      await using mirror = await store.mirror('{m}');
      mirror.on('change', work);
      await store.txn({ then: ids.map((id) => ({ op: 'put', key: `{m}${id}`, value: '' })) });
      // The mirror has all keys before its first listener runs. Only `sync` also waits for the listeners.
      await mirror.sync();
    },
  ],
])('%s', async (_, consume) => {
  const consumer = busyConsumer();
  await consume(consumer.work);
  expect(consumer.items).toBe(ids.length);
  expect(consumer.mostInOneTurn).toBeLessThanOrEqual(itemsPerTurnMax);
});

describe('a schema that computes', () => {
  const slowRecords = (name: string, work: () => void) => {
    const slow = schema.refine(() => {
      work();
      return true;
    });
    return collection(store, name, { schema: slow, indexes: { n: { fields: ['n'] } } });
  };

  it('in a bulk write, which still stores the values that it was given', async () => {
    const consumer = busyConsumer();
    const written = slowRecords('written', consumer.work);
    await written.buildIndexes();
    const items = ids.map((id) => ({ id, value: { n: 1 } }));
    const writing = written.setMany(items);
    for (const { value } of items) value.n = 2;
    expect(await writing).toEqual(ids.map(() => ({ n: 1 })));
    // A write runs the schema twice.
    expect(consumer.mostInOneTurn).toBeLessThanOrEqual(itemsPerTurnMax + 1);
  });

  it.each<[string, (slow: ReturnType<typeof slowRecords>) => Promise<unknown>]>([
    ['getMany', (slow) => slow.getMany(ids)],
    ['repairIndexes', (slow) => slow.repairIndexes()],
  ])('in %s', async (_, call) => {
    const consumer = busyConsumer();
    await call(slowRecords('records', consumer.work));
    expect(consumer.items).toBeGreaterThanOrEqual(ids.length);
    expect(consumer.mostInOneTurn).toBeLessThanOrEqual(itemsPerTurnMax);
  });
});
