/** Optimistic transactions and atomic reads, against three real nodes or an embedded store. */
import { expect, it } from 'vitest';
import type { Store, Tx } from '../../../src/client/connect.ts';
import { useStore } from '../support/store-setup.ts';

let store: Store;
useStore({ partitions: 8 }, (current) => (store = current));

const keysOf = (prefix: string): string[] => Array.from('abcd').map((letter) => `${prefix}/${letter}`);
const textsOf = async (keys: string[]) => (await store.getMany(keys, { atomic: true })).map((entry) => entry?.text());

it('commits the writes together, returns the result, and lets the function read its own writes', async () => {
  const space = store.namespace('own/');
  await space.set('gone', 'v');
  const result = await space.transaction(async (tx) => {
    const value = Buffer.from('first');
    tx.set('a', value, { ttl: '1h' });
    value.fill(0);
    tx.setJson(Buffer.from('b'), { n: 1 });
    tx.delete('gone');
    expect(await store.outsideTransaction(() => space.get('a'))).toBeUndefined();
    return (await tx.getMany(['a', 'b', 'gone'])).map((entry) => entry?.text());
  });
  expect(result).toEqual(['first', '{"n":1}', undefined]);
  expect(await textsOf(['own/a', 'own/b', 'own/gone'])).toEqual(result);
  const [a, b] = await space.getMany(['a', 'b'], { atomic: true });
  expect(Math.abs(a!.expiresAt!.getTime() - Date.now() - 3_600_000)).toBeLessThan(600_000);
  expect(b?.contentType).toBe('application/json');
});

it.each(['changed', 'created', 'deleted'])('runs again if a key that it read is %s', async (how) => {
  const [read = '', written = ''] = keysOf(how);
  if (how !== 'created') await store.set(read, 'old');
  let runs = 0;
  await store.transaction(async (tx) => {
    const entry = await tx.get(read);
    if ((runs += 1) === 1)
      await store.outsideTransaction(() => (how === 'deleted' ? store.delete(read) : store.set(read, 'new')));
    expect(await tx.get(read)).toBe(entry);
    tx.set(written, entry?.text() ?? 'absent');
  });
  expect([runs, ...(await textsOf([written]))]).toEqual([2, how === 'deleted' ? 'absent' : 'new']);
});

it('passes on an error only if the reads that led to it were consistent, and writes nothing', async () => {
  const [a = '', b = '', c = ''] = keysOf('throws');
  const seen: string[] = [];
  const failing = store.transaction(async (tx) => {
    const first = await tx.get(a);
    if (seen.length === 0)
      await store.outsideTransaction(() => store.txn({ then: [a, b].map((key) => ({ op: 'put', key, value: '1' })) }));
    seen.push(`${first?.text()} ${(await tx.get(b))?.text()}`);
    tx.set(c, 'never');
    throw new Error(seen.at(-1));
  });
  await expect(failing).rejects.toThrow(/^1 1$/);
  expect([seen, await textsOf([c])]).toEqual([['undefined 1', '1 1'], [undefined]]);
});

it('32 callers on 4 hot accounts all finish, and every atomic read has the total', async () => {
  const accounts = keysOf('bank');
  for (const account of accounts) await store.set(account, '100');
  const transfers = Array.from({ length: 32 }, (_, n) =>
    store.transaction(async (tx) => {
      const keys = [accounts[n % 4]!, accounts[(n + 1 + (n % 3)) % 4]!];
      const [from, to] = await tx.getMany(keys);
      tx.set(keys[0]!, String(Number(from?.text()) - n));
      tx.set(keys[1]!, String(Number(to?.text()) + n));
    }),
  );
  const progress = { done: false };
  const finished = Promise.all(transfers).finally(() => (progress.done = true));
  while (!progress.done) expect((await textsOf(accounts)).reduce((sum, text) => sum + Number(text), 0)).toBe(400);
  await finished;
  const expected = [100, 100, 100, 100];
  for (let n = 0; n < 32; n += 1) {
    expected[n % 4]! -= n;
    expected[(n + 1 + (n % 3)) % 4]! += n;
  }
  expect(await textsOf(accounts)).toEqual(expected.map(String));
});

it('gives up at its deadline without writing', async () => {
  const [a = '', b = ''] = keysOf('late');
  const losing = store.transaction(
    async (tx) => {
      await tx.get(a);
      await store.outsideTransaction(() => store.increment(a));
      tx.set(b, 'never');
    },
    { timeoutMs: 500 },
  );
  await expect(losing).rejects.toMatchObject({ code: 'deadline_exceeded' });
  expect(await textsOf([b])).toEqual([undefined]);
});

it('is fenced by a lock over keys of any partition', async () => {
  const keys = keysOf('fenced');
  const writeAll = (value: string) => (tx: Tx) => keys.forEach((key) => tx.set(key, value));
  const lock = await store.lock('job', { ttl: '1h' });
  await lock.transaction(writeAll('held'));
  await store.delete(lock.key);
  await expect(lock.transaction(writeAll('lost'))).rejects.toMatchObject({ code: 'lock_lost' });
  expect(await textsOf(keys)).toEqual(keys.map(() => 'held'));
});

it.each<[string, () => Promise<unknown>]>([
  ['takes a function', () => store.transaction({ then: [] } as never)],
  ['has ended', async () => (await store.transaction((tx) => ({ tx }))).tx.get('k')],
  ['The key is empty', () => store.transaction((tx) => tx.delete(''))],
  ['ifMatch', () => store.transaction((tx) => tx.set('k', 'v', { ifMatch: '"1-1"' } as never))],
  ['write 1000', () => store.transaction((tx) => Array.from({ length: 1001 }, (_, n) => tx.delete(`k${n}`)))],
  ['cannot be stale', () => store.getMany(['k'], { atomic: true, consistency: 'stale' })],
])('refuses a call with "%s"', async (message, call) => {
  await expect(call()).rejects.toMatchObject({
    code: 'invalid_argument',
    message: expect.stringContaining(message) as unknown,
  });
});
