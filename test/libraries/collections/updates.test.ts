/** An update changes what it names, leaves the rest as stored, and is refused if its meaning is unclear. */
import { randomUUID } from 'node:crypto';
import { beforeEach, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { collection, type Schema } from '../../../src/libraries/collections/collection.ts';
import type { Store } from '../../../src/client/connect.ts';
import { useTemporaryStore } from '../../client/support/temporary-store.ts';

let root: Store;
let store: Store;
useTemporaryStore((own) => (root = own));
beforeEach(() => void (store = root.namespace(`${randomUUID()}/`)));

const storedText = async () => (await store.get('users/records/a'))?.text();
const refusal = (text: string) => ({ code: 'invalid_argument', message: expect.stringContaining(text) as string });

/** A collection whose record `a` is stored as the given text. */
async function usersWith<Input, Value>(schema: Schema<Input, Value>, text: string) {
  await store.set('users/records/a', text);
  return collection(store, 'users', { schema });
}

describe('a field that is undefined', () => {
  const schema = z.object({ name: z.string(), plan: z.string().default('free'), phone: z.string().optional() });
  const text = '{"name":"Ada","plan":"pro","phone":"1"}';

  it('is refused, whatever the record holds', async () => {
    const users = await usersWith(schema, text);
    const fields = { name: 'Bob', plan: undefined };
    for (const id of ['a', 'missing']) {
      // @ts-expect-error The types refuse it too.
      await expect(users.update(id, fields)).rejects.toMatchObject(refusal('"plan" is undefined'));
    }
    const within = store.transaction((tx) => users.in(tx).update('a', fields as never));
    await expect(within).rejects.toThrow('undefinedFields');
    expect(await storedText()).toBe(text);
  });

  it('is kept or removed on request', async () => {
    const users = await usersWith(schema, text);
    const kept = await users.update('a', { name: 'Bob', plan: undefined }, { undefinedFields: 'keep' });
    expect(kept).toEqual({ name: 'Bob', plan: 'pro', phone: '1' });
    await users.update('a', { phone: undefined }, { undefinedFields: 'remove' });
    expect(await storedText()).toBe('{"name":"Bob","plan":"pro"}');
  });

  it('is removed by a function, which cannot ask to keep it', async () => {
    const users = await usersWith(schema, text);
    const keeping = users.update('a', (old) => ({ ...old, plan: undefined }), { undefinedFields: 'keep' });
    await expect(keeping).rejects.toMatchObject(refusal('returns the whole record'));
    await users.update('a', (old) => ({ ...old, plan: undefined, phone: undefined }));
    expect(await storedText()).toBe('{"name":"Ada","plan":"free"}');
  });

  it('is absent from a nested object, like one that is omitted, unless it is kept on request', async () => {
    const address = z.object({ city: z.string(), country: z.string().default('US'), zip: z.string().optional() });
    const users = await usersWith(z.object({ address }), '{"address":{"city":"Cusco","country":"PE"}}');
    const fields = { address: { city: 'Lima', country: undefined } };
    await users.update('a', fields, { undefinedFields: 'keep' });
    expect(await storedText()).toBe('{"address":{"city":"Lima","country":"PE"}}');
    await users.update('a', fields);
    expect(await storedText()).toBe('{"address":{"city":"Lima","country":"US"}}');
    await users.update('a', { address: { city: 'Rome', country: 'IT', zip: undefined } });
    expect(await storedText()).toBe('{"address":{"city":"Rome","country":"IT"}}');
  });

  it('can remove a field that the schema no longer has', async () => {
    const users = await usersWith(schema, '{"name":"Ada","plan":"pro","obsolete":1}');
    await users.update('a', { obsolete: undefined } as never, { undefinedFields: 'remove' });
    expect(await storedText()).toBe('{"name":"Ada","plan":"pro"}');
  });
});

describe('an update leaves as stored', () => {
  const big = '1234567890123456789';

  it('the fields that its schema does not know, and numbers that a double cannot hold', async () => {
    const schema = z.object({ n: z.number(), id: z.number(), home: z.object({ city: z.string() }) });
    const text = `{"n":1,"id":${big},"home":{"city":"Rome","zip":1.50},"__proto__":"},\\"","newer":[${big}]}`;
    const users = await usersWith(schema, text);
    expect(await users.update('a', { n: 2 })).toEqual({ n: 2, id: Number(big), home: { city: 'Rome' } });
    await users.update('a', (old) => Promise.resolve({ ...old, n: 4 }));
    await users.update('a', { ...(await users.get('a'))!, n: 3 });
    expect(await storedText()).toBe(text.replace('"n":1', '"n":3'));
  });

  it('such a number beside the nested field that its function changes', async () => {
    const schema = z.object({ home: z.object({ id: z.number(), city: z.string() }) });
    const users = await usersWith(schema, `{"home":{"id":${big},"city":"Rome"}}`);
    await users.upsert('a', (old) => {
      old!.home.city = 'Lima';
      return old!;
    });
    expect(await storedText()).toBe(`{"home":{"id":${big},"city":"Lima"}}`);
  });

  it('a value that its schema reads differently, unless the update names the field', async () => {
    const schema = z.object({ n: z.number(), plan: z.enum(['free', 'pro']).catch('free') });
    const users = await usersWith(schema, '{"n":1,"plan":"enterprise"}');
    await users.update('a', { n: 2 });
    expect(await storedText()).toBe('{"n":2,"plan":"enterprise"}');
    await users.update('a', { plan: 'free' });
    expect(await storedText()).toBe('{"n":2,"plan":"free"}');
  });

  it('the elements of an array that it does not change', async () => {
    const schema = z.object({ lines: z.array(z.object({ sku: z.string(), n: z.number().optional() })) });
    const users = await usersWith(schema, '{ "lines": [ {"sku":"a","x":1}, {"sku":"b","x":2} ] }');
    await users.update('a', ({ lines }) => ({ lines: [{ sku: 'c' }, ...lines.toReversed()] }));
    await users.update('a', ({ lines }) => ({ lines: lines.with(0, { sku: 'd' }) }));
    await users.update('a', { lines: [{ sku: 'd' }, { sku: 'a' }, { sku: 'b' }] });
    expect(await storedText()).toBe('{"lines":[{"sku":"d"},{"sku":"a","x":1},{"sku":"b","x":2}]}');
    await users.update('a', ({ lines }) => ({ lines: lines.slice(2) }));
    expect(await storedText()).toBe('{"lines":[{"sku":"b","x":2}]}');
  });

  it('no field that its function removes, and stores the defaults that it returns', async () => {
    const schema = z.object({ phone: z.string().optional(), token: z.string().default(() => randomUUID()) });
    const users = await usersWith(schema, '{"phone":"1","newer":1}');
    const updated = await users.update('a', ({ phone: _, ...rest }) => rest);
    expect(await storedText()).toBe(`{"newer":1,"token":"${updated?.token}"}`);
  });

  it('no old field from which its schema would compute the changed one again', async () => {
    const renamed = (old: Record<string, unknown>) => ({ ...old, name: old['login'] ?? old['name'] });
    const users = await usersWith(z.preprocess(renamed, z.object({ name: z.string() })), '{"login":"ada","newer":1}');
    await users.update('a', { name: 'Bob' });
    expect(JSON.parse((await storedText())!)).toEqual({ name: 'Bob', newer: 1 });
  });
});

describe('a nested field that the schema does not know', () => {
  const member = z.object({ user: z.string(), team: z.string(), id: z.number().optional() });
  const schema = z
    .object({
      members: z.array(member),
      address: z.object({ city: z.string(), country: z.string() }).nullable(),
      owner: z.object({ user: z.string(), rights: z.object({ read: z.boolean() }) }),
    })
    .partial();
  type Value = z.infer<typeof schema>;
  const ada = { user: 'ada', team: 'red' };
  const eve = { user: 'eve', team: 'red' };
  const admin = { ...ada, admin: true };
  const paris = { city: 'Paris', country: 'FR', geo: [49, 2] };

  describe.each<[string, object, Value, object]>([
    [
      'an object',
      { address: paris },
      { address: { city: 'Lyon', country: 'FR' } },
      { address: { ...paris, city: 'Lyon' } },
    ],
    [
      'an object within another',
      { owner: { user: 'ada', since: 1, rights: { read: true, admin: true } } },
      { owner: { user: 'eve', rights: { read: false } } },
      { owner: { user: 'eve', since: 1, rights: { read: false, admin: true } } },
    ],
    [
      'an element with the same id',
      {
        members: [
          { ...admin, id: 1 },
          { ...eve, id: 2, x: 1 },
        ],
      },
      {
        members: [
          { ...eve, id: 3 },
          { ...ada, team: 'blue', id: 1 },
        ],
      },
      {
        members: [
          { ...eve, id: 3 },
          { ...admin, team: 'blue', id: 1 },
        ],
      },
    ],
  ])('stays in %s', (_, stored, fields, expected) => {
    it.each(['fields', 'a function'])('with %s', async (form) => {
      const users = await usersWith(schema, JSON.stringify(stored));
      await users.update('a', form === 'fields' ? (fields as never) : (old) => ({ ...old, ...fields }));
      expect(JSON.parse((await storedText())!)).toEqual(expected);
    });
  });

  it.each([
    [[admin], [eve]],
    [[admin], [{ ...ada, team: 'blue' }]],
    [[admin, ada], [ada]],
  ])(
    'is dropped by a field, but not by a function that may have rebuilt its element (case %#)',
    async (old, members) => {
      const stored = JSON.stringify({ members: old });
      const users = await usersWith(schema, stored);
      await expect(users.update('a', () => ({ members }))).rejects.toMatchObject({ code: 'invalid_argument' });
      expect(await storedText()).toBe(stored);
      await users.update('a', { members });
      expect(JSON.parse((await storedText())!)).toEqual({ members });
    },
  );

  describe('follows its object', () => {
    const place = z.object({ city: z.string() });
    const sorted = z.array(place).transform((all) => all.toSorted((one, other) => one.city.localeCompare(other.city)));
    const shape = { home: place, work: place, trips: z.array(place), sorted, saved: z.record(z.string(), place) };
    const places = z.object(shape).partial();
    type Places = Required<z.infer<typeof places>>;
    const [oslo, rome, lima] = [{ city: 'Oslo', zip: 1 }, { city: 'Rome', zip: 2 }, { city: 'Lima' }];

    it.each<[object, (old: Places) => Partial<Places>, object]>([
      [{ home: oslo, work: rome }, (old) => ({ home: old.work, work: old.home }), { home: rome, work: oslo }],
      [{ home: oslo, work: lima }, (old) => ({ home: old.work, work: old.home }), { home: lima, work: oslo }],
      [{ trips: [oslo] }, (old) => ({ saved: { last: old.trips[0]! } }), { saved: { last: oslo } }],
      [{ home: oslo, trips: [] }, (old) => ({ trips: [old.home] }), { trips: [oslo] }],
      [{ saved: { a: oslo } }, (old) => ({ saved: { b: old.saved['a']! } }), { saved: { b: oslo } }],
      [{ trips: [oslo, rome] }, (old) => ({ trips: [...old.trips, lima].slice(-2) }), { trips: [rome, lima] }],
      [
        { sorted: [oslo, rome] },
        (old) => ({ sorted: old.sorted.with(0, { ...old.sorted[0]!, city: 'Ulm' }) }),
        { sorted: [rome, { ...oslo, city: 'Ulm' }] },
      ],
    ])('(case %#)', async (stored, change, expected) => {
      const users = await usersWith(places, JSON.stringify(stored));
      await users.update('a', (old) => change(old as Places));
      expect(JSON.parse((await storedText())!)).toEqual(expected);
    });
  });

  it('is not lost with an element that the schema drops, beside one that it shortens', async () => {
    const known = z.array(member).transform((all) => all.filter(({ user }) => user !== 'newer'));
    const stored = JSON.stringify({ members: [admin, { ...eve, user: 'newer' }] });
    const users = await usersWith(z.object({ members: known }), stored);
    const adding = users.update('a', (old) => ({ members: [...old.members, eve] }));
    await expect(adding).rejects.toMatchObject({ code: 'invalid_argument' });
    expect(await storedText()).toBe(stored);
  });

  it('follows an element that a function copies or changes, at any depth', async () => {
    const cell = z.object({ n: z.number(), at: z.object({ x: z.number() }) }).readonly();
    const sheets = z.object({ sheets: z.array(z.object({ name: z.string(), rows: z.array(z.array(cell)) })) });
    const cellOf = (n: number, x = n) => ({ n, at: { x, y: n }, note: n });
    const users = await usersWith(
      sheets,
      JSON.stringify({ sheets: [{ name: 'a', color: 1, rows: [[cellOf(1), cellOf(2), cellOf(3)]] }] }),
    );
    await users.update('a', (old) => {
      const sheet = old.sheets[0]!;
      sheet.name = 'b';
      sheet.rows = sheet.rows.map((row) =>
        row
          .slice(1)
          .map((each) => ({ ...each, at: { x: 0 } }))
          .toReversed(),
      );
      return old;
    });
    expect(JSON.parse((await storedText())!)).toEqual({
      sheets: [{ name: 'b', color: 1, rows: [[cellOf(3, 0), cellOf(2, 0)]] }],
    });
  });

  it('stays with its element if the schema sorts the array', async () => {
    const members = z
      .array(member)
      .transform((all) => all.toSorted((one, other) => one.user.localeCompare(other.user)));
    const users = await usersWith(z.object({ members }), JSON.stringify({ members: [{ ...eve, admin: true }] }));
    await users.update('a', (old) => ({ members: [...old.members, ada] }));
    expect(JSON.parse((await storedText())!)).toEqual({ members: [ada, { ...eve, admin: true }] });
  });

  it('stays with the one of two equal elements that a function keeps', async () => {
    const users = await usersWith(schema, JSON.stringify({ members: [ada, admin] }));
    await users.update('a', ({ members }) => ({ members: [{ ...ada }, members![1]!, { ...ada }].slice(1) }));
    expect(JSON.parse((await storedText())!)).toEqual({ members: [admin, ada] });
  });

  it('is kept by a function if the schema passes it through', async () => {
    const loose = z.object({ members: z.array(member.loose()) });
    const users = await usersWith(loose, JSON.stringify({ members: [admin] }));
    await users.update('a', ({ members }) => ({ members: members.map((each) => ({ ...each, team: 'blue' })) }));
    expect(await storedText()).toBe(JSON.stringify({ members: [{ ...admin, team: 'blue' }] }));
  });

  it('is removed with its object', async () => {
    const users = await usersWith(schema, JSON.stringify({ members: [admin, ada], address: paris }));
    await users.update('a', () => ({ members: [], address: null }));
    expect(await storedText()).toBe('{"members":[],"address":null}');
  });

  it('includes an element that the schema drops', async () => {
    const tags = z.array(z.string()).transform((all) => all.filter((tag) => tag !== 'newer'));
    const users = await usersWith(z.object({ tags }), '{"tags":["a","newer"]}');
    await users.update('a', (old) => ({ tags: [...old.tags, 'b'] }));
    expect(await storedText()).toBe('{"tags":["a","b","newer"]}');
  });

  it('includes the digits of an integer in a changed element', async () => {
    const users = await usersWith(schema, '{"members":[{"user":"ada","team":"red","id":1234567890123456789}]}');
    await users.update('a', (old) => {
      old.members![0]!.team = 'blue';
      return old;
    });
    expect(await storedText()).toBe('{"members":[{"user":"ada","team":"blue","id":1234567890123456789}]}');
  });
});

describe('a name that is not a field', () => {
  const shape = { name: z.string(), address: z.object({ city: z.string() }), tags: z.array(z.string()) };
  const text = '{"name":"Ada","address":{"city":"Rome"},"tags":["x"]}';

  it.each([{ 'address.city': 'Lima' }, { name: 'Bob', 'tags.0': 'y' }, { 'tags[0]': 'y' }])(
    'is refused as the path in %j',
    async (fields) => {
      for (const schema of [z.object(shape), z.looseObject(shape)]) {
        const users = await usersWith(schema, text);
        for (const id of ['a', 'missing']) {
          await expect(users.update(id, fields as never)).rejects.toMatchObject(refusal('pass a function'));
        }
        await expect(users.update('a', (old) => ({ ...old, ...fields }))).rejects.toMatchObject(refusal('is a path'));
        await expect(users.upsert('a', (old) => Object.assign(old!, fields))).rejects.toThrow('is a path');
        expect(await storedText()).toBe(text);
      }
    },
  );

  it('is refused as a path into an object that the record lacks', async () => {
    for (const schema of [z.object(shape).partial(), z.looseObject(shape).partial()]) {
      const users = await usersWith(schema, '{}');
      const fields = { name: 'Bob', 'address.city': 'Lima' };
      await expect(users.update('a', fields)).rejects.toMatchObject(refusal('"address.city"'));
    }
  });

  it.each([{ nmae: 'Bob' }, { $set: { name: 'Bob' } }])('is stripped from %j', async (fields) => {
    const users = await usersWith(z.object(shape), text);
    await users.update('a', fields as never);
    expect(await storedText()).toBe(text);
  });

  it('is stripped beside a field, as the schema asks', async () => {
    const users = await usersWith(z.object(shape), text);
    await users.update('a', { name: 'Bob', isAdmin: true } as never);
    expect(await storedText()).toBe(text.replace('Ada', 'Bob'));
  });

  it('differs from a field whose name has a dot', async () => {
    const hits = await usersWith(z.record(z.string(), z.number()), '{"example":1}');
    expect(await hits.update('a', { 'example.com': 2 })).toEqual({ example: 1, 'example.com': 2 });
    expect(await hits.update('a', (old) => ({ ...old, 'example.org': 3 }))).toMatchObject({ 'example.org': 3 });
    const loose = await usersWith(z.looseObject({}), '{}');
    expect(await loose.update('a', { 'example.com': 2 })).toEqual({ 'example.com': 2 });
  });

  it('is refused for a record that has no fields', async () => {
    const users = await usersWith(z.any(), '["x"]');
    await expect(users.update('a', { name: 'Bob' })).rejects.toMatchObject(refusal('is not an object'));
  });
});

describe.each([true, false])('an index with unique: %s on a nested array', (unique) => {
  const schema = z.object({ n: z.number(), contact: z.object({ emails: z.array(z.string()) }) });
  const declare = () =>
    collection(store, 'users', { schema, indexes: { email: { fields: ['contact.emails'], unique } } as never });
  const value = { n: 1, contact: { emails: ['a@x'] } };
  const refused = { code: 'invalid_value', message: expect.stringContaining('multiEntry') as string };

  it('refuses the record', async () => {
    await expect(declare().insert('a', value)).rejects.toMatchObject(refused);
    expect(await store.count()).toBe(0);
  });

  it('lets an update change the other fields of a stored record', async () => {
    await store.setJson('users/records/a', value);
    expect(await declare().update('a', { n: 2 })).toMatchObject({ n: 2 });
    await expect(declare().update('a', { contact: { emails: ['b@x'] } })).rejects.toMatchObject(refused);
  });
});
