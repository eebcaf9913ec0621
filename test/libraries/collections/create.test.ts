/** An insert sends one write without reading, and falls back to a transaction if a key is in the way. */
import { randomUUID } from 'node:crypto';
import { beforeEach, expect, it } from 'vitest';
import { z } from 'zod';
import { FlotillaError, type CallOptions, type Store } from '../../../src/client/connect.ts';
import { collection } from '../../../src/libraries/collections/collection.ts';
import { entryGraceMs } from '../../../src/libraries/collections/expiry.ts';
import { intercepted, type Interceptors } from '../../client/support/intercepted.ts';
import { useTemporaryStore } from '../../client/support/temporary-store.ts';

const schema = z.object({ email: z.string(), team: z.string().default('red') });
const indexes = { email: { fields: ['email'], unique: true }, team: { fields: ['team'] } } as const;
const usersOf = (own: Store) => collection(own, 'users', { schema, indexes });
const plainOf = (own: Store) => collection(own, 'plain', { schema });

let store: Store;
/** Records the names of its calls that write. */
let counted: Store;
let calls: string[];
let id: string;
useTemporaryStore(async (own) => {
  store = own;
  const counters = ['set', 'txn', 'transaction'].map((name) => [
    name,
    (send: () => unknown) => calls.push(name) && send(),
  ]);
  counted = intercepted(store, Object.fromEntries(counters) as Interceptors);
  await usersOf(store).buildIndexes();
  // The first write of a collection also creates its catalog.
  await plainOf(store).insert('first', { email: 'first' });
});
beforeEach(() => {
  calls = [];
  id = randomUUID();
});

it('is one put without indexes, and one transaction with them', async () => {
  expect(await plainOf(counted).insert(id, { email: id })).toEqual({ email: id, team: 'red' });
  await usersOf(counted).insert(id, { email: id });
  await usersOf(counted).insertMany([1, 2, 3].map((n) => ({ id: `${id}${n}`, value: { email: `${id}${n}` } })));
  expect(calls).toEqual(['set', 'txn', 'txn']);
  expect(await usersOf(store).by('email').get(`${id}2`)).toMatchObject({ id: `${id}2` });
});

it('gives the record its TTL, and its entries a longer one', async () => {
  await plainOf(store).insert(id, { email: id }, { ttl: '1h' });
  await usersOf(store).insertMany([{ id, value: { email: id } }], { ttl: '1h' });
  const found = await store.getMany([`plain/records/${id}`, `users/records/${id}`, `users/unique/email/s:${id}!`]);
  const minutes = found.map((entry) => Math.round((Number(entry!.expiresAt) - Date.now()) / 60_000));
  expect(minutes).toEqual([60, 60, 60 + entryGraceMs / 60_000]);
});

it('refuses an id or a value that is taken, also within one call', async () => {
  const [users, plain] = [usersOf(store), plainOf(store)];
  await users.insert(id, { email: id });
  await plain.insert(id, { email: id });
  const refused = [
    plain.insert(id, { email: 'free' }),
    users.insert(id, { email: 'free' }),
    users.insert('free', { email: id }),
    plain.insertMany([1, 2].map((n) => ({ id: 'twice', value: { email: `${id}${n}` } }))),
    users.insertMany([1, 2].map((n) => ({ id: `${id}${n}`, value: { email: 'twice' } }))),
  ].map((insert) => insert.catch((error: unknown) => error));
  expect(await Promise.all(refused)).toMatchObject(refused.map(() => ({ code: 'duplicate' })));
});

it('takes a value whose entry has outlived its record', async () => {
  await store.setJson(`users/unique/email/s:${id}!`, 'expired');
  await usersOf(counted).insert(id, { email: id });
  expect(calls).toEqual(['txn', 'transaction']);
  expect(await usersOf(store).by('email').get(id)).toMatchObject({ id });
});

it('runs as a transaction if a key is locked', async () => {
  const locked = new FlotillaError({ code: 'txn_conflict', detail: '', outcome: 'not_applied', retryable: true });
  await usersOf(intercepted(store, { txn: () => Promise.reject(locked) })).insert(id, { email: id });
  expect(await usersOf(store).get(id)).toBeDefined();
});

it('waits a minute for its write, and does not repeat one whose outcome is unknown', async () => {
  const timeouts: unknown[] = [];
  const txn = async (send: () => Promise<unknown>, _: unknown, { timeoutMs }: CallOptions) => {
    timeouts.push(timeoutMs);
    await send();
    throw new FlotillaError({ code: 'outcome_unknown', detail: '', outcome: 'unknown', retryable: true });
  };
  const inserting = usersOf(intercepted(store, { txn })).insert(id, { email: id });
  await expect(inserting).rejects.toMatchObject({ code: 'outcome_unknown', outcome: 'unknown', retryable: false });
  expect(timeouts).toEqual([60_000]);
});
