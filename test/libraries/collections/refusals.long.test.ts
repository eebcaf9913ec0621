/** A transaction catches the error of a collection's call, and commits. */
import { randomUUID } from 'node:crypto';
import { beforeEach, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { collection } from '../../../src/libraries/collections/collection.ts';
import type { Store } from '../../../src/client/connect.ts';
import { all, gate } from '../../client/support/intercepted.ts';
import { useTemporaryStore } from '../../client/support/temporary-store.ts';

const schema = z.object({ email: z.string(), team: z.string() });
const indexes = { email: { fields: ['email'], unique: true }, team: { fields: ['team'] } } as const;
const usersOf = (own: Store) => collection(own, 'users', { schema, indexes });
const item = (id: string, email = id) => ({ id, value: { email, team: 'red' } });
const contents = async () => (await all(store.scan('users/'))).map(({ keyText, etag }) => `${keyText} ${etag}`);
type Call = (within: ReturnType<typeof users.in>) => Promise<unknown>;

let root: Store;
let store: Store;
let users: ReturnType<typeof usersOf>;
useTemporaryStore((own) => (root = own));
beforeEach(async () => {
  store = root.namespace(`${randomUUID()}/`);
  users = usersOf(store);
  await users.buildIndexes();
  await users.insertMany([item('b'), item('d')]);
});

describe('a refused call leaves nothing in the transaction', () => {
  it.each<[string, Call]>([
    ['a stored id', (within) => within.insertMany([item('a'), item('b'), item('c')])],
    ['a repeated id', (within) => within.insertMany([item('a'), item('a', 'other')])],
    ['a stored unique value', (within) => within.setMany([item('d', 'new'), item('a', 'b')])],
    ['a repeated unique value', (within) => within.setMany([item('a'), item('c', 'a')])],
  ])('at %s', async (_, call) => {
    const before = await contents();
    await store.transaction(async (tx) => {
      await expect(call(users.in(tx))).rejects.toMatchObject({ code: 'duplicate', outcome: 'not_applied' });
    });
    expect(await contents()).toEqual(before);
  });

  it.each<[string, number, Call]>([
    ['insert', 2, (within) => within.insert('a', item('a').value)],
    ['set', 2, (within) => within.set('b', item('new').value)],
    ['update', 1, (within) => within.update('b', { team: 'blue' })],
    ['upsert', 2, (within) => within.upsert('a', () => Promise.resolve(item('a').value))],
    ['delete', 1, (within) => within.delete('b')],
    ['insertMany', 3, (within) => within.insertMany([item('a'), item('c')])],
    ['deleteMany', 3, (within) => within.deleteMany(['b', 'd'])],
  ])('if %s has room for only %i writes', async (_, room, call) => {
    const before = await contents();
    await store.transaction(async (tx) => {
      for (let n = room; n < 1000; n += 1) tx.delete(`other/${n}`);
      await expect(call(users.in(tx))).rejects.toMatchObject({ code: 'invalid_argument' });
      tx.set('after', '');
    });
    expect(await contents()).toEqual(before);
    expect(await store.has('after')).toBe(true);
  });

  it('but keeps an earlier write of the same record', async () => {
    await store.transaction(async (tx) => {
      await users.in(tx).insert('a', item('a').value);
      for (let n = 3; n < 1000; n += 1) tx.delete(`other/${n}`);
      await expect(users.in(tx).deleteMany(['a', 'b'])).rejects.toMatchObject({ code: 'invalid_argument' });
    });
    expect((await users.by('email').get('a'))?.id).toBe('a');
  });

  it('and does not affect the calls beside it', async () => {
    await store.transaction((tx) =>
      Promise.allSettled([users.in(tx).insertMany([item('a'), item('b')]), users.in(tx).insertMany([item('c', 'a')])]),
    );
    expect((await all(users.list())).map(({ id }) => id)).toEqual(['b', 'c', 'd']);
  });
});

it('lets a record of a bulk write take the unique value that an earlier one gives up', async () => {
  await store.transaction((tx) => users.in(tx).setMany([item('b', 'spare'), item('d', 'b'), item('b', 'd')]));
  expect((await all(users.by('email').list())).map(({ id }) => id)).toEqual(['d', 'b']);
  expect(await users.repairIndexes()).toEqual({ repaired: 0 });
});

it('writes none of the records while the function of an update holds one of them', async () => {
  await store.transaction(async (tx) => {
    const release = gate();
    const updating = users.in(tx).update('d', (old) => release.opened.then(() => old));
    await expect(users.in(tx).deleteMany(['b', 'd'], { timeoutMs: 20 })).rejects.toMatchObject({
      code: 'deadline_exceeded',
      message: expect.stringContaining('has not returned') as string,
    });
    release.open();
    await updating;
  });
  expect(await users.count()).toBe(2);
});
