/** `application.long.test.ts` compiles this file against the built package. It is never run. */
import type { Store } from 'flotilla';
import { collection, type Item } from 'flotilla/collections';
import { queue, type Job } from 'flotilla/queue';
import * as v from 'valibot';
import { z } from 'zod';

declare const store: Store;
/** `is<Type>(value)` compiles only if the value has that type. */
declare const is: <Type>(...values: NoInfer<Type>[]) => Type;

const User = z.object({
  email: z.string(),
  role: z.enum(['admin', 'guest']).default('guest'),
  age: z.number().optional(),
  joined: z.date(),
  tags: z.array(z.string()).default([]),
});
type User = z.infer<typeof User>;
const users = collection(store, 'users', {
  schema: User,
  indexes: { email: { fields: ['email'], unique: true }, roleAge: { fields: ['role', 'age'] } },
});
const notes = collection(store, 'notes', { schema: v.object({ text: v.string(), at: v.date() }) });
const joined = new Date();

export async function records(): Promise<void> {
  is<User>(await users.insert('ada', { email: 'a', joined }));
  is<Date | undefined>((await notes.get('a'))?.at, (await users.update('ada', { age: 1 }))?.joined);
  await users.update('ada', (user) => ({ ...user, tags: [...user.tags, user.role] }));
  for await (const event of users.watch()) if (event.type === 'put') is<User>(event.value);
  // @ts-expect-error The record may be missing.
  is<User>(await users.get('ada'));
  // @ts-expect-error There is no such field.
  is((await notes.get('a'))?.title);
  // @ts-expect-error A field is missing.
  await users.insert('ada', { email: 'a' });
  // @ts-expect-error A field is misspelled.
  await users.set('ada', { email: 'a', joined, agee: 1 });
  // @ts-expect-error A field has the wrong type.
  await notes.set('a', { text: 'a', at: 'today' });
  // @ts-expect-error A field is misspelled.
  await users.update('ada', { mail: 'a' });
  await users.update('ada', { email: undefined }, { undefinedFields: 'keep' });
  // @ts-expect-error A path is not a field.
  await users.update('ada', { 'tags.0': 'a' });
  await users.update('ada', (user) => Promise.resolve(user));
  // @ts-expect-error The promise must be of a record.
  await users.update('ada', (user) => Promise.resolve(user.email));
  is<User>(await users.upsert('ada', (user) => user ?? { email: 'a', joined }));
  is<User[]>(await users.insertMany([{ id: 'ada', value: { email: 'a', joined } }]), await users.setMany([]));
  is<number>(await users.deleteMany(new Set(['ada'])), await users.clear());
  // @ts-expect-error The record may be missing.
  await users.upsert('ada', (user) => user);
  // @ts-expect-error A field is missing.
  await users.setMany([{ id: 'ada', value: { email: 'a' } }]);
  // @ts-expect-error One id is not a list.
  await users.deleteMany('ada');
  // @ts-expect-error A field is missing, also in a transaction.
  await store.transaction((tx) => users.in(tx).insert('ada', { email: 'a' }));
}

export async function indexes(): Promise<void> {
  const by = users.by('roleAge');
  is<Item<User> | undefined>(await users.by('email').get('a'), await by.get(['admin', 1]));
  is<AsyncIterable<Item<User>>>(by.list(), by.list({ equals: 'admin', gte: 18, limit: 1 }), by.list({ gt: 'admin' }));
  is<number>(await by.count({ equals: ['admin', 1] }), await users.by('email').count({ startsWith: 'a' }));
  // @ts-expect-error There is no such index.
  users.by('mail');
  // @ts-expect-error This collection has no index.
  notes.by('text');
  // @ts-expect-error There is no such index, also in a transaction.
  await store.transaction((tx) => users.in(tx).by('mail'));
  // @ts-expect-error An address is a string.
  await users.by('email').get(1);
  // @ts-expect-error The index has two fields.
  await by.get('admin');
  // @ts-expect-error There is no such role.
  by.list({ equals: 'root' });
  // @ts-expect-error The bound applies to the age.
  by.list({ equals: 'admin', gte: 'admin' });
  // @ts-expect-error An age is not a string.
  by.list({ equals: 'admin', startsWith: '1' });
  // @ts-expect-error There is no such field.
  collection(store, 'users', { schema: User, indexes: { mail: { fields: ['mail'] } } });
  // @ts-expect-error An array cannot be indexed.
  collection(store, 'users', { schema: User, indexes: { tags: { fields: ['tags'] } } });
}

export async function unknownFields(): Promise<void> {
  const shape = { email: z.string(), age: z.number().optional(), tags: z.array(z.string()) };
  const both = { email: { fields: ['email'], unique: true }, age: { fields: ['age'] } } as const;
  const loose = collection(store, 'users', { schema: z.looseObject(shape), indexes: both });
  const caught = collection(store, 'users', { schema: z.object(shape).catchall(z.unknown()), indexes: both });
  const rest = collection(store, 'users', { schema: v.looseObject({ age: v.number() }), indexes: { age: both.age } });
  collection(store, 'labels', { schema: z.record(z.string(), z.string()), indexes: { any: { fields: ['any'] } } });
  is<string | undefined>((await loose.by('email').get('a'))?.value.email);
  is<number>(await caught.by('age').count({ gte: 1 }), await rest.by('age').count({ gte: 1 }));
  // @ts-expect-error An age is a number.
  await loose.by('age').get('1');
  // @ts-expect-error There is no such field.
  collection(store, 'users', { schema: z.looseObject(shape), indexes: { mail: { fields: ['mail'] } } });
  // @ts-expect-error An array cannot be indexed.
  collection(store, 'users', { schema: z.looseObject(shape), indexes: { tags: { fields: ['tags'] } } });
}

export async function pathsAndArrays(): Promise<void> {
  const schema = z.object({
    profile: z.looseObject({ email: z.string(), seen: z.object({ at: z.date() }).nullable() }).optional(),
    tags: z.array(z.enum(['a', 'b'])),
    lines: z.array(z.object({ sku: z.number() })),
    'x.y': z.boolean(),
  });
  const orders = collection(store, 'orders', {
    schema,
    indexes: {
      email: { fields: ['profile.email'], unique: true },
      tagSeen: { fields: ['tags', 'profile.seen.at'], multiEntry: true },
      sku: { fields: ['lines.sku'], multiEntry: true },
      dotted: { fields: ['x.y'] },
    },
  });
  await Promise.all([orders.by('email').get('a'), orders.by('sku').get(1), orders.by('dotted').get(true)]);
  await orders.by('tagSeen').count({ equals: 'a', gte: joined });
  // @ts-expect-error An address is a string.
  await orders.by('email').get(1);
  // @ts-expect-error There is no such tag.
  await orders.by('tagSeen').count({ equals: 'c' });
  // @ts-expect-error There is no such field.
  collection(store, 'orders', { schema, indexes: { mail: { fields: ['profile.mail'] } } });
  // @ts-expect-error An object cannot be indexed.
  collection(store, 'orders', { schema, indexes: { lines: { fields: ['lines'], multiEntry: true } } });
  // @ts-expect-error A path through an array needs multiEntry.
  collection(store, 'orders', { schema, indexes: { sku: { fields: ['lines.sku'] } } });

  interface Tree {
    readonly name: string;
    readonly parent?: Tree;
  }
  const trees = is<z.ZodType<Tree>>();
  collection(store, 'trees', { schema: trees, indexes: { up: { fields: ['parent.parent.name'] } } });
  collection(store, 'anything', { schema: z.any(), indexes: { any: { fields: ['a.b'] } } });
}

export async function jobs(): Promise<void> {
  const mail = queue(store, 'mail', { schema: z.object({ to: z.string(), urgent: z.boolean().default(false) }) });
  const plain = queue<{ n: number }>(store, 'plain');
  await mail.add({ to: 'ada' }, { delay: '1s' });
  mail.work(async ({ data, commit }) => [is<boolean>(data.urgent), is<number>(await commit(() => 1))]);
  plain.work((job: Job<{ n: number }>) => job.data.n);
  // @ts-expect-error The job has the wrong field.
  await mail.add({ from: 'ada' });
  // @ts-expect-error The job has the wrong type, also in a transaction.
  await store.transaction((tx) => plain.in(tx).add({ n: '1' }));
  // @ts-expect-error There is no such field.
  mail.work(({ data }) => is(data.from));
  // @ts-expect-error The handler is for other jobs.
  plain.work((job: Job<string>) => job.data);
}
