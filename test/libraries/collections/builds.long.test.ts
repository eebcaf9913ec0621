/** Builds and repairs of indexes, beside writers that lack the index or never pause. */
import { randomUUID } from 'node:crypto';
import { beforeEach, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { collection } from '../../../src/libraries/collections/collection.ts';
import type { Store, Transaction, TransactionFunction, Tx } from '../../../src/client/connect.ts';
import { libraryHooks } from '../../../src/client/library-hooks.ts';
import { all, gate, intercepted } from '../../client/support/intercepted.ts';
import { libraryCluster, useStore } from '../../client/support/store-setup.ts';

const schema = z.looseObject({ email: z.string(), team: z.string().optional() });
const indexes = { email: { fields: ['email'], unique: true }, team: { fields: ['team'] } } as const;
const range = (length: number) => Array.from({ length }, (_, n) => n);
const usersOf = (own: Store) => collection(own, 'users', { schema, indexes });
const teamsOf = (own: Store) => collection(own, 'users', { schema, indexes: { team: indexes.team } });

let root: Store;
let store: Store;
let users: ReturnType<typeof usersOf>;
/** A writer that does not maintain the indexes. */
let plain: ReturnType<typeof collection<z.input<typeof schema>, z.output<typeof schema>>>;
useStore(libraryCluster, (own) => (root = own));
beforeEach(() => {
  store = root.namespace(`${randomUUID()}/`);
  users = usersOf(store);
  plain = collection(withoutIndexList(store), 'users', { schema });
});

/** A collection on this store finds no indexes there, and shares no list of them, so its writes leave them outdated. */
function withoutIndexList(own: Store): Store {
  const scan = (send: () => unknown, { prefix }: { prefix?: string }) => (prefix === 'users/builds/' ? [] : send());
  const get = (send: () => unknown, key: string) => (key === 'users/builds/catalog' ? undefined : send());
  return new Proxy(intercepted(own, { scan, get }), {
    get: (target, name) => (name === libraryHooks ? undefined : (Reflect.get(target, name) as unknown)),
  });
}

/** Each entry without its collection's name, with the id that it holds. */
async function entries(): Promise<string[]> {
  const found = [...(await all(store.scan('users/index/'))), ...(await all(store.scan('users/unique/')))];
  return found.map(({ keyText, json }) => `${keyText.slice('users/'.length)} ${json<string>()}`);
}

async function hoursLeft(): Promise<Record<string, number | undefined>> {
  const found = await all(store.scan('users/', { metadata: true }));
  const kept = found.filter(({ keyText }) => !keyText.includes('builds'));
  const hoursOf = (ms: number | undefined) => (ms === undefined ? undefined : Math.round(ms / 3_600_000));
  return Object.fromEntries(kept.map(({ keyText, metadata }) => [keyText, hoursOf(metadata?.ttlMs)]));
}

async function rollOut(): Promise<void> {
  await users.insert('ada', { email: 'a', team: 'red' });
  await users.insert('bob', { email: 'b', team: 'red' });
  await plain.update('ada', { email: 'c', team: 'blue' });
  await plain.delete('bob');
}
const rolledOut = ['index/team/s:blue!ada ada', 'unique/email/s:c! ada'];

async function markBuiltAsReleased(): Promise<void> {
  await store.delete('users/builds/catalog');
  for (const path of ['index/team', 'unique/email']) await store.setJson(`users/builds/${path}`, { built: true });
}

describe('after a build, entries and records agree', () => {
  it('although writers without the index changed records that had entries', async () => {
    await rollOut();
    await users.buildIndexes();
    expect([await users.by('team').count({ equals: 'red' }), await entries()]).toEqual([0, rolledOut]);
    expect((await store.get('users/builds/index/team'))?.text()).toBe('{"built":true}');
  });

  it('in an index that an earlier release built, which stays usable meanwhile', async () => {
    await rollOut();
    await markBuiltAsReleased();
    const scan = async function* (send: () => AsyncIterable<unknown>) {
      await usersOf(store).by('team').count();
      yield* send();
    };
    await usersOf(intercepted(store, { scan })).buildIndexes();
    expect(await entries()).toEqual(rolledOut);
  });

  it('about expiry, and the records keep their TTLs', async () => {
    await users.insert('lasts', { email: 'a', team: 'red' }, { ttl: '1h' });
    await users.insert('ends', { email: 'b', team: 'red' });
    await users.insert('later', { email: 'c', team: 'red' }, { ttl: '1h' });
    await plain.set('lasts', { email: 'a', team: 'red' });
    await plain.update('ends', {}, { ttl: '2h' });
    await plain.update('later', {}, { ttl: '3h' });
    await plain.insert('new', { email: 'd', team: 'red' }, { ttl: '4h' });
    await plain.insert('default', { email: 'e' }, { ttl: '5h' });
    const withDefault = z.object({ email: z.string(), team: z.string().default('red') });
    await collection(store, 'users', { schema: withDefault, indexes: { team: indexes.team } }).buildIndexes();
    const hours = await hoursLeft();
    for (const [id, left] of Object.entries({ lasts: undefined, ends: 2, later: 3, new: 4, default: 5 })) {
      expect(hours).toMatchObject({ [`users/records/${id}`]: left, [`users/index/team/s:red!${id}`]: left });
    }
  });

  it('although a slow build sends its entries after another build has finished', async () => {
    await plain.insert('ada', { email: 'a', team: 'red' });
    const arrived = gate();
    const finished = gate();
    const txn = async (send: () => unknown, { then = [] }: Transaction) => {
      if (!then.some(({ key }) => String(key).startsWith('users/index/'))) return send();
      arrived.open();
      return finished.opened.then(send);
    };
    const slow = teamsOf(intercepted(store, { txn })).buildIndexes();
    await Promise.race([arrived.opened, slow]);
    await teamsOf(store).update('ada', { team: 'blue' });
    await teamsOf(store).buildIndexes();
    finished.open();
    await slow;
    expect(await entries()).toEqual(['index/team/s:blue!ada ada']);
  });

  it('although a slow build sends its entries during the second pass of another, and then stops', async () => {
    await plain.insert('ada', { email: 'a', team: 'red' });
    const arrived = gate();
    const swept = gate();
    const txn = async (send: () => unknown, { then = [] }: Transaction) => {
      if (!then.some(({ key }) => String(key).startsWith('users/index/'))) return send();
      arrived.open();
      await swept.opened.then(send);
      throw new Error('interrupted');
    };
    const slow = teamsOf(intercepted(store, { txn })).buildIndexes();
    await arrived.opened;
    await teamsOf(store).update('ada', { team: 'blue' });
    async function* scan(send: () => AsyncIterable<unknown>) {
      yield* send();
      swept.open();
      await expect(slow).rejects.toThrow('interrupted');
    }
    await teamsOf(intercepted(store, { scan })).buildIndexes();
    expect(await entries()).toEqual(['index/team/s:blue!ada ada']);
  });

  it('although a record returns to the value of an entry that the build is about to delete', async () => {
    await teamsOf(store).insert('ada', { email: 'a', team: 'red' });
    await plain.update('ada', { team: 'blue' });
    const batch = (send: () => unknown) => teamsOf(store).update('ada', { team: 'red' }).then(send);
    await teamsOf(intercepted(store, { batch })).buildIndexes();
    expect(await entries()).toEqual(['index/team/s:red!ada ada']);
  });

  it('although a writer gives a record a longer TTL between the reads of the build', async () => {
    await plain.insert('ada', { email: 'a', team: 'red' }, { ttl: '1h' });
    await plain.insert('bob', { email: 'b', team: 'red' });
    let written: Promise<unknown> | undefined;
    const getMany = (send: () => unknown, [key]: string[]) => {
      if (key?.startsWith('users/builds/') === true) return send();
      return (written ??= teamsOf(store).update('ada', {}, { ttl: '9h' })).then(send);
    };
    await teamsOf(intercepted(store, { getMany })).buildIndexes();
    expect(await hoursLeft()).toMatchObject({ 'users/records/ada': 9, 'users/index/team/s:red!ada': 9 });
  });
});

it('an entry that a build adds for a value that was just replaced is never read, and is deleted later', async () => {
  await plain.insert('ada', { email: 'a', team: 'red' });
  const txn = (send: () => unknown, { then = [] }: Transaction) => {
    if (!then.some(({ key }) => String(key).startsWith('users/index/'))) return send();
    return teamsOf(store).update('ada', { team: 'blue' }).then(send);
  };
  const batch = () => Promise.reject(new Error('interrupted'));
  await expect(teamsOf(intercepted(store, { txn, batch })).buildIndexes()).rejects.toThrow('interrupted');
  expect(await entries()).toEqual(['index/team/s:blue!ada ada', 'index/team/s:red!ada ada']);
  await expect(teamsOf(store).by('team').count()).rejects.toMatchObject({ code: 'index_not_built' });

  await teamsOf(store).buildIndexes();
  expect(await entries()).toEqual(['index/team/s:blue!ada ada']);
});

it.each(['absent', 'outdated'])(
  'a build leaves an %s unique entry that a writer takes after its read',
  async (kind) => {
    if (kind === 'outdated') await users.insert('gone', { email: 'same' }).then(() => plain.delete('gone'));
    for (const [id, email] of Object.entries({ abe: 'a', ada: 'same', zoe: 'z' })) await plain.insert(id, { email });
    // Unlike a collection, this writer does not look for an older owner.
    const takeValue = (tx: Tx) => {
      tx.setJson('users/records/bob', { email: 'same' });
      tx.setJson('users/unique/email/s:same!', 'bob');
    };
    let written: Promise<unknown> | undefined;
    const txn = (send: () => unknown, { then = [] }: Transaction) => {
      if (!then.some(({ key }) => String(key).startsWith('users/unique/'))) return send();
      return (written ??= store.transaction(takeValue)).then(send);
    };
    await expect(usersOf(intercepted(store, { txn })).buildIndexes()).rejects.toMatchObject({ code: 'duplicate' });
    expect(await entries()).toEqual(['unique/email/s:a! abe', 'unique/email/s:same! bob', 'unique/email/s:z! zoe']);
  },
);

it('an index is not left marked as built if it was built while it was being dropped', async () => {
  await plain.insert('ada', { email: 'a', team: 'red' });
  const deletePrefix = (send: () => unknown) => teamsOf(store).buildIndexes().then(send);
  await teamsOf(intercepted(store, { deletePrefix })).dropIndex(indexes.team);
  await expect(teamsOf(store).by('team').count()).rejects.toMatchObject({ code: 'index_not_built' });
});

it('a build starts again if its index is dropped between its passes', async () => {
  await plain.insert('ada', { email: 'a', team: 'red' });
  let dropped: Promise<unknown> | undefined;
  async function* scan(send: () => AsyncIterable<unknown>) {
    await (dropped ??= store.delete('users/builds/index/team').then(() => store.deletePrefix('users/index/')));
    yield* send();
  }
  await teamsOf(intercepted(store, { scan })).buildIndexes();
  expect(await entries()).toEqual(['index/team/s:red!ada ada']);
});

it('a build deletes outdated entries beyond its first step', async () => {
  await teamsOf(store).insertMany(range(100).map((n) => ({ id: `u${n}`, value: { email: 'a', team: 'red' } })));
  await plain.delete('u99');
  await teamsOf(store).buildIndexes();
  expect(await teamsOf(store).by('team').count()).toBe(99);
});

describe('a build finishes', () => {
  it('although every record changes before each of its commits', async () => {
    await Promise.all(range(20).map((n) => plain.insert(`u${n}`, { email: `e${n}`, team: 'red' })));
    let commits = 0;
    const disturb = async () => {
      if ((commits += 1) > 20) throw new Error('the build makes no progress');
      await Promise.all(range(20).map((n) => users.update(`u${n}`, { visits: commits })));
    };
    const txn = (send: () => unknown) => disturb().then(send);
    const transaction = (_: unknown, run: TransactionFunction<unknown>) =>
      store.transaction(async (tx) => {
        const result = await run(tx);
        await new Promise((resolve, reject) => void disturb().then(() => resolve(undefined), reject));
        return result;
      });
    await usersOf(intercepted(store, { txn, transaction })).buildIndexes();
    expect(await entries()).toHaveLength(40);
  });

  it('on large records that all get the field from a default', async () => {
    for (const n of range(8)) await plain.insert(`u${n}`, { email: `e${n}`, text: 'x'.repeat(700_000) });
    const withDefault = z.object({ team: z.string().default('red') });
    const teams = collection(store, 'users', { schema: withDefault, indexes: { team: indexes.team } });
    await teams.buildIndexes({ timeoutMs: 60_000 });
    expect([await teams.by('team').count(), (await plain.get('u7'))?.['text']]).toEqual([8, 'x'.repeat(700_000)]);
  });

  it('before it reports a duplicate in an index that is already in use', async () => {
    for (const id of ['ada', 'bob', 'cy']) await plain.insert(id, { email: id === 'cy' ? 'c' : 'same' });
    await markBuiltAsReleased();
    await expect(users.buildIndexes()).rejects.toThrow('The record "bob" cannot be indexed.');
    expect(await entries()).toEqual(['unique/email/s:c! cy', 'unique/email/s:same! ada']);
    await users.buildIndexes();
  });

  it('without erasing an indexed field that the schema does not know', async () => {
    await plain.insert('ada', { email: 'a', team: 'red' });
    const options = {
      schema: z.object({ email: z.string() }).transform((user) => user),
      indexes: { team: indexes.team },
    };
    await collection(store, 'users', options as never).buildIndexes();
    expect(await plain.get('ada')).toEqual({ email: 'a', team: 'red' });
  });
});

describe('repairIndexes', () => {
  const lowerOf = (own: Store) =>
    collection(own, 'users', { schema: z.object({ email: z.string().toLowerCase() }), indexes: { e: indexes.email } });

  it('stores and indexes the output of a new transform', async () => {
    await users.buildIndexes();
    await users.insert('ada', { email: 'Ada@x', other: 1 });
    await users.insert('bob', { email: 'bob@x' });
    const lower = lowerOf(store);
    expect(await lower.repairIndexes()).toEqual({ repaired: 1 });
    expect([await entries(), await plain.get('ada')]).toEqual([
      ['unique/email/s:ada@x! ada', 'unique/email/s:bob@x! bob'],
      { email: 'ada@x', other: 1 },
    ]);
    await expect(lower.insert('eve', { email: 'ADA@x' })).rejects.toMatchObject({ code: 'duplicate' });
    expect(await lower.repairIndexes()).toEqual({ repaired: 0 });
  });

  it('repairs the rest, and then names both owners of a value', async () => {
    await users.buildIndexes();
    for (const [id, email] of Object.entries({ ada: 'Ada@x', cy: 'Cy@x', eve: 'ada@x' }))
      await users.insert(id, { email });
    const lower = lowerOf(store);
    const duplicate = {
      code: 'duplicate',
      key: 'users/records/eve',
      message: expect.stringContaining('"ada"') as string,
    };
    await expect(lower.repairIndexes()).rejects.toMatchObject(duplicate);
    expect(await lower.by('e').get('cy@x')).toMatchObject({ id: 'cy' });
    await lower.delete('eve');
    expect(await lower.repairIndexes()).toEqual({ repaired: 1 });
  });

  it('undoes the damage of a writer without the index, which buildIndexes does not look for', async () => {
    await users.buildIndexes();
    await rollOut();
    await store.set('users/index/team/s:foreign!x', 'not JSON');
    const page = () => Promise.reject(new Error('a built index is not read'));
    await usersOf(intercepted(store, { page })).buildIndexes();
    expect([await users.repairIndexes(), await entries()]).toEqual([{ repaired: 7 }, rolledOut]);
  });
});
