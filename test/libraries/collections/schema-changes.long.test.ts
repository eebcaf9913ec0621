/** After a release has changed what the schema makes of an indexed field, `buildIndexes` brings the index in line. */
import { randomUUID } from 'node:crypto';
import * as v from 'valibot';
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { collection, type Schema } from '../../../src/libraries/collections/collection.ts';
import type { Store } from '../../../src/client/connect.ts';
import { all, intercepted } from '../../client/support/intercepted.ts';
import { useTemporaryStore } from '../../client/support/temporary-store.ts';

let root: Store;
useTemporaryStore((own) => (root = own));

const text = z.string();
const anything = z.any() as z.ZodType<Record<string, string>>;
const usersOf = (store: Store, schema: Schema, field = 'a') =>
  collection(store, 'users', {
    schema: schema as typeof anything,
    indexes: { a: { fields: [field], unique: true, multiEntry: true } },
  });

/** A collection whose index an earlier release of the application has built. Its ids are the positions. */
async function storeWith(records: object[], field?: string): Promise<Store> {
  const store = root.namespace(`${randomUUID()}/`);
  const before = usersOf(store, anything, field);
  await before.buildIndexes();
  await before.insertMany(records.map((value, at) => ({ id: String(at), value: value as never })));
  return store;
}

const entries = async (store: Store) =>
  (await all(store.scan('users/multi-unique/'))).map(({ keyText }) => keyText.split('/')[3]);

describe.concurrent('buildIndexes follows', () => {
  const lower = text.toLowerCase();
  it.each<[string, Schema, object, object, string[], string?]>([
    ['a transform', z.object({ a: lower }), { a: 'X', b: 1 }, { a: 'x', b: 1 }, ['s:x!']],
    ['a transform of Valibot', v.object({ a: v.pipe(v.string(), v.trim()) }), { a: ' x' }, { a: 'x' }, ['s:x!']],
    ['a default', z.object({ a: text.default('x') }), {}, { a: 'x' }, ['s:x!']],
    ['a default of Valibot', v.object({ a: v.nullish(v.string(), 'x') }), { a: null }, { a: 'x' }, ['s:x!']],
    ['a coercion', z.object({ a: z.coerce.string() }), { a: 1 }, { a: '1' }, ['s:1!']],
    ['a URL', z.object({ a: z.url() }), { a: ' a:b' }, { a: 'a:b' }, ['s:a:b!']],
    [
      'a value that becomes null',
      z.object({ a: text.nullable().transform((a) => (a === '' ? null : a)) }),
      { a: '' },
      { a: null },
      [],
    ],
    [
      'a value that is dropped',
      z.object({ a: text.transform((a) => (a === '' ? undefined : a)).optional() }),
      { a: '' },
      {},
      [],
    ],
    [
      'a computed field',
      z.object({ b: text }).transform(({ b }) => ({ b, a: b })),
      { b: 'x' },
      { b: 'x', a: 'x' },
      ['s:x!'],
    ],
    [
      "an object's default",
      z.object({ a: z.object({ b: text }).default({ b: 'x' }) }),
      {},
      { a: { b: 'x' } },
      ['s:x!'],
      'a.b',
    ],
    [
      'a transform in elements, which keep their unknown fields',
      z.object({ a: z.array(z.object({ b: lower })) }),
      {
        a: [
          { b: 'X', c: 1 },
          { b: 'y', c: 2 },
        ],
      },
      {
        a: [
          { b: 'x', c: 1 },
          { b: 'y', c: 2 },
        ],
      },
      ['s:x!', 's:y!'],
      'a.b',
    ],
    [
      'a schema without a description',
      {
        '~standard': {
          validate: (value) => lower.transform((a) => ({ a }))['~standard'].validate((value as { a: string }).a),
        },
      },
      { a: 'X' },
      { a: 'x' },
      ['s:x!'],
    ],
  ])('%s', async (_, schema, before, after, expected, field) => {
    const store = await storeWith([before], field);
    await usersOf(store, schema, field).buildIndexes();
    expect([await store.getJson('users/records/0'), await entries(store)]).toEqual([after, expected]);
  });

  it('a function that the schema only calls, in the last of many records', async () => {
    const store = await storeWith([...Array.from({ length: 1100 }, (_, n) => ({ a: `v${n}` }))]);
    const aliases = new Map<string, string>();
    const users = usersOf(store, z.object({ a: text.transform((a) => aliases.get(a) ?? a) }));
    await users.buildIndexes();
    aliases.set('v999', 'new');
    await users.buildIndexes();
    await expect(users.insert('twin', { a: 'new' })).rejects.toMatchObject({ code: 'duplicate' });
  });

  it('the rest, and then names two owners of a value until one is gone', async () => {
    const store = await storeWith([{ a: 'X' }, { a: 'x' }, { a: 'Y' }]);
    const users = usersOf(store, z.object({ a: lower }));
    for (const _ of [1, 2]) await expect(users.buildIndexes()).rejects.toThrow(/"0".*records\/1.*Change or delete/);
    expect(await entries(store)).toEqual(['s:X!', 's:x!', 's:y!']);
    await users.delete('1');
    await users.buildIndexes();
    expect(await entries(store)).toEqual(['s:x!', 's:y!']);
  });

  it.each<[string, Schema]>([
    ['catch', z.enum(['free']).catch('free')],
    ['a length', text.max(4).catch('free')],
    ['a transform', text.transform(() => 'free')],
  ])('no fallback by %s, which would discard the value of a newer program, but says what to do', async (_, a) => {
    const store = await storeWith([{ a: 'enterprise' }]);
    const users = usersOf(store, z.object({ a: a as typeof text }));
    await expect(users.buildIndexes()).rejects.toThrow('call repairIndexes()');
    expect(await store.getJson('users/records/0')).toEqual({ a: 'enterprise' });
    await users.repairIndexes();
    await users.buildIndexes();
    expect(await entries(store)).toEqual(['s:free!']);
  });

  it('a schema that returns the field as it is stored, without reading a record', async () => {
    const store = intercepted(await storeWith([{ a: 'x' }]), {
      page: () => Promise.reject(new Error('a page was read')),
    });
    await usersOf(store, z.object({ a: z.email().optional(), b: lower })).buildIndexes();
    await usersOf(store, v.object({ a: v.pipe(v.string(), v.email()) })).buildIndexes();
  });
});
