/** A program learns the version of a record, and writes it only if it still has that version. */
import { randomUUID } from 'node:crypto';
import { beforeEach, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { collection } from '../../../src/libraries/collections/collection.ts';
import type { Store } from '../../../src/client/connect.ts';
import { all } from '../../client/support/intercepted.ts';
import { useTemporaryStore } from '../../client/support/temporary-store.ts';

const schema = z.object({ email: z.string(), n: z.number().default(0) });
const indexes = { email: { fields: ['email'], unique: true }, n: { fields: ['n'] } } as const;
const usersOf = (own: Store) => collection(own, 'users', { schema, indexes });
type User = z.output<typeof schema>;
type Records = ReturnType<typeof users.in>;

let store: Store;
let users: ReturnType<typeof usersOf>;
let id: string;
useTemporaryStore((own) => (users = usersOf((store = own))).buildIndexes());
beforeEach(() => void (id = randomUUID()));

const storedEtag = async () => (await users.getRaw(id))?.etag;
const failed = { code: 'precondition_failed', outcome: 'not_applied' };

describe('etagOf', () => {
  it.each<[string, (records: Records) => Promise<User | undefined>]>([
    ['get', (records) => records.get(id)],
    ['getMany', async (records) => (await records.getMany([id]))[0]],
    ['list', async (records) => (await all(records.list({ startsWith: id })))[0]?.value],
    ['a unique lookup', async (records) => (await records.by('email').get(id))?.value],
    ['a listing by an index', async (records) => (await all(records.by('email').list({ equals: id })))[0]?.value],
    ['set', (records) => records.set(id, { email: id, n: 1 })],
    ['update', (records) => records.update(id, { n: 2 })],
    ['an update that changes nothing', (records) => records.update(id, {})],
    ['upsert', (records) => records.upsert(id, async (old) => ({ email: id, n: old!.n + 1 }))],
    ['setMany', async (records) => (await records.setMany([{ id, value: { email: id } }]))[0]],
    ['insert', (records) => records.delete(id).then(() => records.insert(id, { email: id }))],
    [
      'insertMany',
      async (records) => {
        await records.delete(id);
        return (await records.insertMany([randomUUID(), id].map((each) => ({ id: each, value: { email: each } }))))[1];
      },
    ],
  ])('knows the result of %s, also after a transaction', async (_, call) => {
    await users.insert(id, { email: id });
    expect(users.etagOf((await call(users))!)).toBe(await storedEtag());
    expect(users.etagOf((await store.transaction((tx) => call(users.in(tx))))!)).toBe(await storedEtag());
  });

  it('knows the value of an event, and of an insert without indexes', async () => {
    const plain = collection(store, 'plain', { schema });
    const events = plain.watch({ id });
    const inserted = await plain.insert(id, { email: id });
    for await (const event of events) {
      const etags = [inserted, (event as { value: User }).value].map((value) => plain.etagOf(value));
      expect(etags).toEqual(Array(2).fill((await plain.getRaw(id))?.etag));
      break;
    }
  });

  it('refuses a copy, and a value that was never committed', async () => {
    const inserted = await users.insert(id, { email: id });
    expect(() => users.etagOf({ ...inserted })).toThrow('not a copy');
    const [first, last] = await store.transaction(async (tx) => {
      const values = await users.in(tx).setMany([1, 2].map((n) => ({ id, value: { email: id, n } })));
      expect(() => users.etagOf(values[1]!)).toThrow('has committed');
      return values;
    });
    expect(() => users.etagOf(first!)).toThrow('has committed');
    expect(users.etagOf(last!)).toBe(await storedEtag());
  });
});

describe.each<[string, (records: Records, options: { ifMatch: string }) => Promise<unknown>]>([
  ['set', (records, options) => records.set(id, { email: id, n: 5 }, options)],
  ['update', (records, options) => records.update(id, { n: 5 }, options)],
  ['upsert', (records, options) => records.upsert(id, () => ({ email: id, n: 5 }), options)],
  ['delete', (records, options) => records.delete(id, options)],
])('%s with ifMatch', (_, write) => {
  it('succeeds for one of several callers that have read a version', async () => {
    const ifMatch = users.etagOf(await users.insert(id, { email: id }));
    const outcomes = await Promise.allSettled([
      write(users, { ifMatch }),
      write(users, { ifMatch: `"other", ${ifMatch}` }),
      store.transaction((tx) => write(users.in(tx), { ifMatch })),
    ]);
    expect(outcomes.filter(({ status }) => status === 'rejected')).toMatchObject(Array(2).fill({ reason: failed }));
  });

  it('needs the record, and a strong ETag', async () => {
    await expect(write(users, { ifMatch: '*' })).rejects.toMatchObject(failed);
    const etag = users.etagOf(await users.insert(id, { email: id }));
    await expect(write(users, { ifMatch: `W/${etag}` })).rejects.toMatchObject(failed);
    for (const ifMatch of ['', etag.slice(1, -1), undefined as never]) {
      await expect(write(users, { ifMatch })).rejects.toMatchObject({ code: 'invalid_argument' });
    }
    expect(await storedEtag()).toBe(etag);
    await write(users, { ifMatch: '*' });
  });
});

it('takes null for a record that must be absent', async () => {
  await users.set(id, { email: id }, { ifMatch: null });
  await expect(users.set(id, { email: id }, { ifMatch: null })).rejects.toMatchObject(failed);
});
