/** Writes that change a value in place leave its key as temporary as it was, or as they ask for. */
import { randomUUID } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import type { Store } from '../../../src/client/connect.ts';
import { useTemporaryStore } from '../support/temporary-store.ts';

let store: Store;
useTemporaryStore((opened) => (store = opened));

type Write<Options> = (key: string, options: Options) => Promise<unknown>;
type Increment = Write<{ readonly keepLease?: boolean; readonly ttl?: string }>;

const increments: [string, Increment][] = [
  ['increment', (key, options) => store.increment(key, options)],
  [
    'concurrent increments',
    (key, options) => Promise.all([...Array(40).keys()].map(() => store.increment(key, options))),
  ],
  ['an increment in a batch', (key, options) => store.batch([{ op: 'increment', key, ...options }])],
  ['an increment in a txn', (key, options) => store.txn({ then: [{ op: 'increment', key, ...options }] })],
  ['tx.increment', (key, options) => store.transaction((tx) => tx.increment(key, options))],
  [
    'the second of three tx.increment',
    (key, options) =>
      store.transaction((tx) => {
        for (const own of [{}, options, {}]) tx.increment(key, own);
      }),
  ],
];

async function outlivesLease(write: (key: string, lease: string) => Promise<unknown>): Promise<boolean> {
  const key = randomUUID();
  const lease = await store.lease();
  await store.set(key, '1', { lease });
  await write(key, lease.id);
  await lease.revoke();
  return store.has(key);
}

describe('a key with a lease', () => {
  it.each<[string, Increment]>([
    ...increments,
    ['update', (key, options) => store.update(key, () => '2', options)],
    ['update with a TTL', (key, options) => store.update(key, () => '2', { ttl: '1h', ...options })],
    [
      'tx.increment after a tx.set that keeps it',
      (key, options) =>
        store.transaction((tx) => {
          tx.set(key, '5', { keepLease: true });
          tx.increment(key, options);
        }),
    ],
    [
      'tx.increment before a tx.set that keeps it',
      (key, options) =>
        store.transaction((tx) => {
          tx.increment(key, options);
          tx.set(key, '5', { keepLease: true });
        }),
    ],
  ])('stays attached through %s, unless keepLease is false', async (_, write) => {
    expect(await outlivesLease((key) => write(key, {}))).toBe(false);
    expect(await outlivesLease((key) => write(key, { keepLease: false }))).toBe(true);
  });

  it('stays attached through a touch, and an increment that adds a TTL', async () => {
    expect(await outlivesLease((key) => store.touch(key, '1h'))).toBe(false);
    expect(await outlivesLease((key) => store.increment(key, { ttl: '1h' }))).toBe(false);
  });

  it('is detached by set, and moved by an update with another lease', async () => {
    expect(await outlivesLease((key) => store.set(key, '2'))).toBe(true);
    const lease = await store.lease();
    expect(await outlivesLease((key) => store.update(key, () => '2', { lease }))).toBe(true);
  });
});

describe('a counter without a TTL', () => {
  it.each<[string, Increment]>([
    ...increments,
    [
      'tx.increment after tx.set',
      (key, options) =>
        store.transaction((tx) => {
          tx.set(key, '0');
          tx.increment(key, options);
        }),
    ],
  ])('gets the TTL of %s, and keeps it', async (_, increment) => {
    const key = randomUUID();
    const secondsLeft = async () => (Number((await store.get(key))?.expiresAt) - Date.now()) / 1000;
    await store.set(key, '0');
    await increment(key, { ttl: '1h' });
    expect(await secondsLeft()).toBeCloseTo(3600, -3);
    await store.increment(key, { ttl: '1d' });
    expect(await secondsLeft()).toBeCloseTo(3600, -3);
  });

  it('shows that TTL within the transaction', async () => {
    const key = randomUUID();
    await store.set(key, '0');
    const entry = await store.transaction((tx) => {
      tx.increment(key, { ttl: '1h' });
      return tx.get(key);
    });
    expect(entry?.expiresAt).toBeInstanceOf(Date);
  });
});
