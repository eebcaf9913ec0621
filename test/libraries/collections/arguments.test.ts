/** An argument that a collection would have to ignore or guess at is refused. */
import { expect, it } from 'vitest';
import { z } from 'zod';
import { collection } from '../../../src/libraries/collections/collection.ts';
import type { Store } from '../../../src/client/connect.ts';
import { all } from '../../client/support/intercepted.ts';
import { useTemporaryStore } from '../../client/support/temporary-store.ts';

let store: Store;
useTemporaryStore((own) => (store = own));

const schema = z.looseObject({ team: z.string().optional() });
const declare = (more: object = {}) =>
  collection(store, 'users', { schema, indexes: { team: { fields: ['team'], ...more } } });

it.each<[string, () => unknown]>([
  ['"isUnique"', () => declare({ isUnique: true })],
  ['"sparse"', () => declare({ sparse: true })],
  ['unique is undefined', () => declare({ unique: undefined })],
  ['fields must be', () => declare({ fields: [''] })],
  ['"unique"', () => collection(store, 'users', { schema, unique: ['email'] } as never)],
  ['startsWith is undefined', () => all(declare().list({ startsWith: undefined } as never))],
  [
    'startsWith is undefined',
    () =>
      declare()
        .by('team')
        .count({ startsWith: undefined } as never),
  ],
  [
    'lt is undefined',
    () =>
      declare()
        .by('team')
        .page({ lt: undefined } as never),
  ],
  [
    'in equals is empty',
    () =>
      declare()
        .by('team')
        .page({ equals: [] } as never),
  ],
  ['gt is undefined', () => all(declare().list({ gt: undefined, reverse: true } as never))],
  ['gte is undefined', () => declare().count({ gte: undefined } as never)],
  ['id is undefined', () => all(declare().watch({ id: undefined, signal: AbortSignal.abort() } as never))],
  ['ifMatch', () => declare().set('a', {}, { ifMatch: undefined } as never)],
  ['ifMatch is not', () => declare().insert('a', {}, { ifMatch: '"1"' } as never)],
  ['"startsWith"', () => declare().clear({ startsWith: 'a' } as never)],
  ['"cursor"', () => all(declare().list({ cursor: 'next' } as never))],
  ['"limit"', () => declare().count({ limit: 1 } as never)],
  ['"ttl"', () => declare().insertMany([{ id: 'a', value: {}, ttl: '1h' } as never])],
  ['"undefinedFields"', () => declare().set('a', {}, { undefinedFields: 'keep' } as never)],
])('says %s (case %#)', async (text, call) => {
  const refused = { code: 'invalid_argument', message: expect.stringContaining(text) as string };
  await expect(Promise.resolve().then(call)).rejects.toMatchObject(refused);
  expect(await store.count()).toBe(0);
});

it.each([new Set([1]), new Map([[1, 2]]), Number.NaN, [undefined], new Error('lost'), new URLSearchParams('a=1')])(
  'refuses to store %o',
  async (field) => {
    await expect(declare().set('a', { field })).rejects.toMatchObject({ code: 'invalid_value' });
  },
);

it('begins a listing at an undefined bound, as on its first page', async () => {
  const users = collection(store, 'paged', { schema });
  await users.insertMany(['a', 'b'].map((id) => ({ id, value: {} })));
  expect(await all(users.list({ gt: undefined, limit: 1 } as never))).toMatchObject([{ id: 'a' }]);
  expect(await all(users.list({ lt: undefined, reverse: true, limit: 1 } as never))).toMatchObject([{ id: 'b' }]);
  expect((await users.page({ gte: undefined, lt: 'b' } as never)).entries).toMatchObject([{ id: 'a' }]);
  await users.clear();
});
