/** An index on several fields finds the records that lack a later one, whether it has entries for them or not. */
import { randomUUID } from 'node:crypto';
import { beforeAll, describe, expect, it, vi } from 'vitest';
import { z } from 'zod';
import { collection } from '../../../src/libraries/collections/collection.ts';
import type { Store } from '../../../src/client/connect.ts';
import { all, intercepted } from '../../client/support/intercepted.ts';
import { libraryCluster, useStore } from '../../client/support/store-setup.ts';

const schema = z.object({
  team: z.string().toLowerCase().nullish(),
  age: z.number().nullish(),
  name: z.string().optional(),
  tags: z.array(z.string()).optional(),
});
const indexes = {
  age: { fields: ['team', 'age'] },
  name: { fields: ['team', 'age', 'name'], unique: true },
  tag: { fields: ['team', 'tags'], multiEntry: true },
  tagAge: { fields: ['tags', 'age'], multiEntry: true, unique: true },
} as const;
const usersOf = (own: Store) => collection(own, 'users', { schema, indexes });
const records = {
  a: { team: 'red', age: 30, name: 'x', tags: ['p'] },
  b: { team: 'red', tags: [] },
  c: { team: 'red', age: null, name: 'x', tags: ['p', 'q'] },
  d: { team: 'red', name: 'x', tags: ['q'] },
  e: { team: 'red', age: -1 },
  f: { team: 'blue' },
  g: { age: 30, name: 'x' },
  h: { team: null, age: 1 },
};

let root: Store;
useStore(libraryCluster, (own) => (root = own));

/** A collection gets no catalog if it already has a key. */
async function storeFor(kind: string): Promise<Store> {
  const store = root.namespace(`${randomUUID()}/`);
  if (kind !== 'new') await store.setJson('users/records/h', records.h);
  return store;
}

const partialEntries = async (store: Store) =>
  (await all(store.scan('users/'))).map(({ keyText }) => keyText).filter((key) => key.includes('!a:!'));

describe.each(['new', 'older', 'upgraded'])('in a collection that is %s', (kind) => {
  let store: Store;
  let users: ReturnType<typeof usersOf>;
  beforeAll(async () => {
    store = await storeFor(kind);
    users = usersOf(store);
    const items = Object.entries(records).map(([id, value]) => ({ id, value }));
    await users.setMany(items.slice(0, 3));
    await users.buildIndexes();
    await users.setMany(items.slice(3));
    if (kind === 'upgraded') await users.upgradeIndexes();
  });

  it.each<[keyof typeof indexes, object, string, string?]>([
    ['age', { equals: 'red' }, 'bcdea'],
    ['age', { equals: 'RED' }, 'bcdea'],
    ['age', {}, 'fbcdea'],
    ['age', { gt: 'blue', lte: 'red' }, 'bcdea'],
    ['age', { startsWith: 'b' }, 'f'],
    ['age', { equals: 'red', lt: 40 }, 'ea'],
    ['name', { equals: 'red' }, 'bcdea'],
    ['name', { equals: ['red', -1] }, 'e'],
    ['name', { equals: 'red', lte: 30 }, 'ea'],
    ['tag', { equals: 'red' }, 'beacd', 'dcaeb'],
    ['tagAge', { equals: 'p' }, 'ca'],
    ['tagAge', {}, 'cad', 'dca'],
  ])('the index %s finds with %j the records %s', async (name, query, ids, reversed) => {
    const index = users.by(name as 'age');
    const idsOf = (items: { id: string }[]) => items.map(({ id }) => id).join('');
    for (const reverse of [false, true]) {
      const expected = reverse ? (reversed ?? Array.from(ids).reverse().join('')) : ids;
      const options = { ...query, reverse };
      expect(idsOf(await all(index.list(options)))).toBe(expected);
      expect(idsOf(await all(index.list({ ...options, limit: 1, consistency: 'latest' })))).toBe(expected[0]);
      const within = await store.transaction((tx) =>
        all(
          users
            .in(tx)
            .by(name as 'age')
            .list(options),
        ),
      );
      expect(idsOf(within)).toBe(expected);
      let paged = '';
      let cursor: string | undefined;
      do {
        const page = await index.page({ ...options, limit: 2, cursor });
        paged += idsOf(page.entries);
        cursor = page.cursor;
      } while (cursor !== undefined);
      expect(paged).toBe(expected);
    }
    expect(await index.count(query)).toBe(ids.length);
  });

  it('only an older one reads the records, and only if the schema lets a field be absent', async () => {
    const scan = vi.fn<(send: () => unknown, range: { prefix?: string }) => unknown>((send) => send());
    const counted = intercepted(store, { scan });
    const hasSearched = () => scan.mock.calls.some(([, { prefix }]) => prefix === 'users/records/');
    const required = collection(counted, 'users', {
      schema: z.object({ team: z.string(), age: z.number() }),
      indexes: { age: indexes.age },
    });
    await required.by('age').count({ equals: 'red' });
    await usersOf(counted).by('age').count({ equals: 'red', gte: 0 });
    expect(hasSearched()).toBe(false);
    await usersOf(counted).by('age').count({ equals: 'red' });
    expect([hasSearched(), (await partialEntries(store)).length === 0]).toEqual([kind === 'older', kind === 'older']);
  });

  it('every writer moves a record as it gains and loses the field, and a complete value stays unique', async () => {
    const plain = collection(store, 'users', { schema });
    await expect(plain.update('d', { age: 30 })).rejects.toMatchObject({ code: 'duplicate' });
    await plain.update('d', { age: 31 });
    await plain.update('a', { age: null });
    await plain.delete('b');
    expect((await all(users.by('name').list({ equals: 'red' }))).map(({ id }) => id)).toEqual(['a', 'c', 'e', 'd']);
    expect(await users.repairIndexes()).toEqual({ repaired: 0 });
  });
});

it('stores the keys that the reference describes', async () => {
  const store = await storeFor('new');
  const users = collection(store, 'users', { schema, indexes: { age: indexes.age, name: indexes.name } });
  await users.buildIndexes();
  await users.insert('ada', { team: 'red', name: 'x' });
  const listed = { id: expect.any(String) as string, built: true };
  expect(Object.fromEntries((await all(store.scan())).map(({ keyText, json }) => [keyText, json()]))).toEqual({
    'users/builds/catalog': { indexes: { 'index/team,age': listed, 'unique/team,age,name': listed } },
    'users/builds/index/team,age': { built: true, absentFields: 'built' },
    'users/builds/unique/team,age,name': { built: true, absentFields: 'built' },
    'users/index/team,age/s:red!a:!ada': 'ada',
    'users/records/ada': { team: 'red', name: 'x' },
    'users/unique/team,age,name/s:red!a:!s:x!ada': 'ada',
  });
});

describe('an upgrade misses no write', () => {
  const agesOf = (own: Store) => collection(own, 'users', { schema, indexes: { age: indexes.age } });

  it('of a transaction that stays open meanwhile', async () => {
    const store = await storeFor('older');
    await agesOf(store).buildIndexes();
    await store.transaction(async (tx) => {
      await agesOf(store).in(tx).insert('b', records.b);
      await store.outsideTransaction(() => agesOf(store).upgradeIndexes());
    });
    expect(await partialEntries(store)).toEqual(['users/index/team,age/s:red!a:!b']);
  });

  it('that is in flight meanwhile', async () => {
    const store = await storeFor('older');
    await agesOf(store).buildIndexes();
    const set = (send: () => unknown) => agesOf(store).upgradeIndexes().then(send);
    await agesOf(intercepted(store, { set })).insert('b', records.b);
    expect(await partialEntries(store)).toEqual(['users/index/team,age/s:red!a:!b']);
  });

  it('and no index that is announced meanwhile', async () => {
    const store = await storeFor('older');
    let built: Promise<unknown> | undefined;
    const txn = (send: () => unknown) => (built ??= agesOf(store).buildIndexes()).then(send);
    await collection(intercepted(store, { txn }), 'users', { schema }).upgradeIndexes();
    expect(await store.getJson('users/builds/catalog')).toMatchObject({
      indexes: { 'index/team,age': { built: true } },
    });
  });
});
