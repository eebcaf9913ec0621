/** A lookup's values are converted as the schema would convert them, or refused if the index cannot hold them. */
import { randomUUID } from 'node:crypto';
import * as v from 'valibot';
import { beforeAll, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { collection } from '../../../src/libraries/collections/collection.ts';
import type { Store } from '../../../src/client/connect.ts';
import { all } from '../../client/support/intercepted.ts';
import { useTemporaryStore } from '../../client/support/temporary-store.ts';

let root: Store;
useTemporaryStore((own) => (root = own));

const schema = z
  .object({
    email: z.email().toLowerCase(),
    age: z.number(),
    floor: z.coerce.number(),
    active: z.boolean(),
    joined: z.date(),
    code: z.string().or(z.number()),
    untyped: z.any(),
    plan: z.enum(['free', 'pro']).catch('free'),
    posts: z.array(z.object({ tags: z.array(z.string().trim().toLowerCase()) })),
    slug: z.string().optional(),
  })
  .transform((user) => ({ ...user, slug: `user-${user.age}` }));
const indexes = {
  email: { fields: ['email'], unique: true },
  age: { fields: ['age'], unique: true },
  floor: { fields: ['floor'] },
  active: { fields: ['active'] },
  joined: { fields: ['joined'] },
  code: { fields: ['code'] },
  untyped: { fields: ['untyped'] },
  plan: { fields: ['plan'] },
  planAge: { fields: ['plan', 'age'] },
  tag: { fields: ['posts.tags'], multiEntry: true },
  slug: { fields: ['slug'] },
} as const;
type IndexName = keyof typeof indexes;

const usersOf = (own: Store) => collection(own, 'users', { schema, indexes });
const user = (name: string, age: number, joined: string) => ({
  email: `${name}@example.com`,
  age,
  floor: age,
  active: true,
  joined: new Date(joined),
  code: age,
  untyped: age,
  plan: 'free' as const,
  posts: [{ tags: [] }, { tags: ['raft', name] }],
});

let users: ReturnType<typeof usersOf>;
let empty: typeof users;
const by = (name: IndexName) => users.by(name as 'email');

describe('a lookup', () => {
  beforeAll(async () => {
    users = usersOf(root);
    empty = usersOf(root.namespace('empty/'));
    await Promise.all([users.buildIndexes(), empty.buildIndexes()]);
    await users.insert('ada', user('ada', 36, '2024-01-01T10:00:00Z'));
    await users.insert('bob', user('bob', 9, '2024-01-01T12:00:00Z'));
  });

  it.each<[IndexName, object, string]>([
    ['age', { gte: '18' }, 'holds numbers in age'],
    ['age', { equals: '36' }, 'holds numbers in age'],
    ['age', { startsWith: '3' }, 'holds numbers in age'],
    ['age', { lt: new Date() }, 'holds numbers in age'],
    ['age', { gte: 18, lte: '20' }, 'holds numbers in age'],
    ['planAge', { equals: 'free', gt: '1' }, 'holds numbers in age'],
    ['planAge', { equals: ['free', '9'] }, 'holds numbers in age'],
    ['active', { equals: 'true' }, 'holds booleans in active'],
    ['email', { gt: 5 }, 'holds strings in email'],
    ['joined', { gte: 0 }, 'holds dates in joined'],
    ['joined', { gte: '01/02/2024' }, 'holds dates in joined'],
    ['joined', { gte: '2024-01-01T11:00' }, 'holds dates in joined'],
    ['joined', { gte: '2024-02-30' }, 'holds dates in joined'],
  ])('by %s refuses %j, whatever the index holds', async (name, query, text) => {
    const refused = { code: 'invalid_argument', message: expect.stringContaining(text) as string };
    await expect(all(by(name).list(query))).rejects.toMatchObject(refused);
    await expect(by(name).page(query)).rejects.toMatchObject(refused);
    await expect(by(name).count(query)).rejects.toMatchObject(refused);
    await expect(empty.by(name as 'email').count(query)).rejects.toMatchObject(refused);
  });

  it.each<[IndexName, object, string[]]>([
    ['email', { equals: 'Ada@Example.com' }, ['ada']],
    ['email', { equals: 'not an address' }, []],
    ['tag', { equals: ' RAFT ' }, ['ada', 'bob']],
    ['floor', { gte: '18' }, ['ada']],
    ['floor', { gte: 1, lt: '18' }, ['bob']],
    ['floor', { equals: '9' }, ['bob']],
    ['joined', { gte: '2024-01-01T13:00:00+02:00' }, ['bob']],
    ['joined', { equals: '2024-01-01T10:00:00Z' }, ['ada']],
    ['joined', { gte: '2024', lt: '2024-01-02' }, ['ada', 'bob']],
    ['joined', { startsWith: '2024-01-01T1' }, ['ada', 'bob']],
    ['code', { gte: 'a' }, []],
    ['code', { gte: 18, lte: '20' }, ['ada']],
    ['untyped', { gte: '18' }, []],
    ['untyped', { equals: 'a' }, []],
    // The schema would give these a value that does not depend on them.
    ['plan', { equals: 'unknown' }, []],
    ['slug', { equals: 'unknown' }, []],
  ])('by %s finds with %j the records %j', async (name, query, ids) => {
    expect((await all(by(name).list(query))).map(({ id }) => id)).toEqual(ids);
    expect(
      await root.transaction((tx) =>
        users
          .in(tx)
          .by(name as 'email')
          .count(query),
      ),
    ).toBe(ids.length);
  });

  it('of a unique value is converted or refused too', async () => {
    expect((await by('email').get('Ada@Example.com'))?.id).toBe('ada');
    await expect(by('age').get('36')).rejects.toThrow('holds numbers in age');
    expect(await by('email').get('Cy@Example.com')).toBeUndefined();
  });

  it('continues a converted value on the next page', async () => {
    const { cursor } = await by('tag').page({ equals: 'RAFT', limit: 1 });
    expect((await by('tag').page({ equals: 'RAFT', cursor })).entries).toMatchObject([{ id: 'bob' }]);
  });
});

it('finds a value that was stored before the schema had its transform', async () => {
  const store = root.namespace(`${randomUUID()}/`);
  const byName = { name: { fields: ['name'] } } as const;
  const before = collection(store, 'users', { schema: v.object({ name: v.string() }), indexes: byName });
  await before.buildIndexes();
  await before.insertMany(['Ada', 'bob'].map((name) => ({ id: name, value: { name } })));
  const lowerCase = v.object({ name: v.pipe(v.string(), v.toLowerCase()) });
  const after = collection(store, 'users', { schema: lowerCase, indexes: byName }).by('name');
  expect([(await after.get('Ada'))?.id, (await after.get('BOB'))?.id]).toEqual(['Ada', 'bob']);
});

it('keeps the digits of other fields when a build stores a default', async () => {
  const store = root.namespace(`${randomUUID()}/`);
  await store.set('users/records/a', '{"id":1234567890123456789}');
  const options = {
    schema: z.object({ team: z.string().default('red') }),
    indexes: { team: { fields: ['team'] } },
  } as const;
  await collection(store, 'users', options).buildIndexes();
  expect((await store.get('users/records/a'))?.text()).toBe('{"id":1234567890123456789,"team":"red"}');
});
