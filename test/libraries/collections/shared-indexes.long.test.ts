/** Indexes hold for every writer, whether it declares them or not, also while they are added and removed. */
import { randomUUID } from 'node:crypto';
import { beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { z } from 'zod';
import { collection } from '../../../src/libraries/collections/collection.ts';
import { connect, type Store, type Tx } from '../../../src/client/connect.ts';
import { startCluster } from '../../start-cluster.ts';
import { all, gate, intercepted } from '../../client/support/intercepted.ts';

const schema = z.looseObject({
  email: z.string(),
  team: z.string().default('red'),
  tags: z.array(z.string()).default([]),
});
const indexes = {
  email: { fields: ['email'], unique: true },
  team: { fields: ['team'] },
  tag: { fields: ['tags'], multiEntry: true },
} as const;
const range = (length: number) => Array.from({ length }, (_, n) => n);
const usersOf = (own: Store) => collection(own, 'users', { schema, indexes });
const plainOf = (own: Store) => collection(own, 'users', { schema });
const duplicate = { code: 'duplicate', index: 'email' };

/** Each client stands for a process, because the declarations on one client share what they know. */
let clients: Store[];
let store: Store;
let other: Store;
let users: ReturnType<typeof usersOf>;
/** A writer that declares no index. */
let plain: ReturnType<typeof plainOf>;
let prefix: string;

beforeAll(async () => {
  const cluster = await startCluster({ nodes: 1, partitions: 4 });
  clients = range(4).map(() => connect(cluster.nodes[0]!.url, { timeoutMs: 60_000 }));
  return () => Promise.all(clients.map((client) => client.close())).then(() => cluster.close());
});
beforeEach(() => {
  prefix = `${randomUUID()}/`;
  store = clients[0]!.namespace(prefix);
  other = clients[1]!.namespace(prefix);
  users = usersOf(store);
  plain = plainOf(other);
});

async function entries(): Promise<string[]> {
  const found = (await all(store.scan('users/'))).filter(({ keyText }) => !/^users\/(records|builds)\//.test(keyText));
  return found.map(({ keyText, json }) => `${keyText.slice('users/'.length)} ${json<string>()}`);
}

/** Two owners of an address fail this too, because only one of them can have its entry. */
async function expectAgreement(): Promise<void> {
  const expected = (await all(users.list())).flatMap(({ id, value }) => [
    `unique/email/s:${value.email}! ${id}`,
    `index/team/s:${value.team}!${id} ${id}`,
    ...value.tags.map((tag) => `multi-index/tags/s:${tag}!${id} ${id}`),
  ]);
  expect((await entries()).toSorted()).toEqual(expected.toSorted());
}

describe('a unique index that is declared and not built', () => {
  it('refuses the value of an older record, in every kind of write', async () => {
    await plain.insertMany(range(1100).map((n) => ({ id: `u${n}`, value: { email: `e${n}` } })));
    await users.insert('new', { email: 'free' });
    const writes = [
      users.insert('a', { email: 'e0' }),
      users.set('b', { email: 'e999' }),
      users.update('new', { email: 'e5' }),
      users.upsert('c', () => ({ email: 'e6' })),
      users.insertMany([{ id: 'd', value: { email: 'e7' } }]),
      store.transaction((tx) => users.in(tx).insert('e', { email: 'e8' })),
    ].map((write) => write.catch((error: unknown) => error));
    expect(await Promise.all(writes)).toMatchObject(writes.map(() => duplicate));
    expect(await users.count()).toBe(1101);
    await expect(users.by('email').get('free')).rejects.toMatchObject({ code: 'index_not_built' });
  });

  it('frees a value that its older record gives up', async () => {
    for (const id of ['ada', 'bob']) await plain.insert(id, { email: id });
    await store.transaction(async (tx) => {
      await users.in(tx).update('ada', { email: 'new' });
      await users.in(tx).insert('cy', { email: 'ada' });
    });
    await plain.delete('bob');
    await users.insert('dee', { email: 'bob' });
    await users.buildIndexes();
    await expectAgreement();
  });

  it('binds a writer that does not declare it, from the first value that it has taken', async () => {
    await plain.insert('ada', { email: 'a' });
    await users.insert('bob', { email: 'b' });
    await plain.insert('cy', { email: 'c' });
    await expect(plain.insert('dee', { email: 'b' })).rejects.toMatchObject(duplicate);
    await expect(users.insert('dee', { email: 'c' })).rejects.toMatchObject(duplicate);
  });

  it('reads the older records once, and again after the index was dropped', async () => {
    let scans = 0;
    const scan = (send: () => unknown, { prefix: scanned }: { prefix?: string }) => {
      if (scanned === 'users/records/') scans += 1;
      return send();
    };
    const counted = intercepted(store, { scan });
    for (const id of ['ada', 'bob']) await usersOf(counted).insert(id, { email: id });
    expect(scans).toBe(1);
    await plain.dropIndex(indexes.email);
    await plain.insert('cy', { email: 'c' });
    await expect(users.insert('dee', { email: 'c' })).rejects.toMatchObject(duplicate);
  });

  it('ends its wait for the older records with the call, names the remedy, and writes nothing', async () => {
    const reached = gate();
    const scanned = gate();
    async function* scan(send: () => AsyncIterable<unknown>, { prefix: wanted }: { prefix?: string }) {
      if (wanted === 'users/records/') {
        reached.open();
        await scanned.opened;
      }
      yield* send();
    }
    const slow = usersOf(intercepted(store, { scan }));
    const waiting = slow.insert('c', { email: 'c' });
    await reached.opened;
    const message = expect.stringMatching(/"email".*buildIndexes\(\)/) as string;
    const late = { code: 'deadline_exceeded', outcome: 'not_applied', message };
    await expect(slow.insert('a', { email: 'a' }, { timeoutMs: 50 })).rejects.toMatchObject(late);
    await expect(slow.setMany([{ id: 'b', value: { email: 'b' } }], { timeoutMs: 50 })).rejects.toMatchObject(late);
    scanned.open();
    await waiting;
    expect(await users.count()).toBe(1);
  });
});

describe('a writer that does not declare an index', () => {
  it('maintains it as soon as it is built, in every kind of write', async () => {
    await plain.insert('old', { email: 'old' });
    await users.buildIndexes();
    await plain.insert('ada', { email: 'a', tags: ['x', 'y'] });
    await plain.update('old', { email: 'renamed', team: 'blue' });
    await plain.setMany(['bob', 'cy', 'dee'].map((id) => ({ id, value: { email: id } })));
    await other.transaction((tx) => plain.in(tx).upsert('ada', () => ({ email: 'b', tags: ['y'] })));
    await plain.delete('bob');
    await plain.deleteMany(['cy']);
    await expectAgreement();

    const advice = expect.stringContaining('dropIndex({ fields: ["email"], unique: true })') as string;
    await expect(plain.insert('eve', { email: 'b' })).rejects.toMatchObject({ ...duplicate, message: advice });
    expect([await plain.clear(), await entries()]).toEqual([3, []]);
  });

  it('may write a value that the index cannot take, and anything once the index is dropped', async () => {
    await users.buildIndexes();
    await plain.insert('long', { email: 'x'.repeat(1000) });
    await plain.insert('ada', { email: 'a' });
    await Promise.all(Object.values(indexes).map((index) => plain.dropIndex(index)));
    await plain.insert('bob', { email: 'a' });
    expect([await plain.count(), await entries()]).toEqual([3, []]);
  });

  it('runs a transaction again that stayed open during the build', async () => {
    await plain.insert('ada', { email: 'a' });
    const build = () => other.outsideTransaction(() => users.buildIndexes());
    await other.transaction(async (tx) => {
      await plain.in(tx).insert('bob', { email: 'b' });
      await build();
    });
    await expectAgreement();
  });

  it('is refused a taken value in a transaction that stayed open during the build', async () => {
    await plain.insert('ada', { email: 'a' });
    const writing = other.transaction(async (tx) => {
      await plain.in(tx).insert('bob', { email: 'a' });
      await other.outsideTransaction(() => users.buildIndexes());
    });
    await expect(writing).rejects.toMatchObject(duplicate);
  });

  /** The first commit of a transaction is in flight until the build has finished. */
  function withSlowCommit(write: (tx: Tx) => Promise<unknown>): Promise<unknown> {
    const send = other.txn.bind(other);
    const slowed = vi.spyOn(other, 'txn').mockImplementationOnce(async (...words) => {
      await users.buildIndexes();
      return send(...words);
    });
    return other.transaction(write).finally(() => expect(slowed).toHaveBeenCalled());
  }

  it('adds the entries of a commit that was in flight during the build', async () => {
    for (const id of ['ada', 'bob']) await plain.insert(id, { email: id }, { ttl: '1h' });
    await withSlowCommit(async (tx) => {
      await plain.in(tx).update('ada', { email: 'new', tags: ['x'] });
      await plain.in(tx).delete('bob');
      await plain.in(tx).insert('cy', { email: 'ada' });
    });
    await expectAgreement();
    expect((await store.get('users/unique/email/s:new!'))?.expiresAt).toBeDefined();
  });

  it('adds the entries of an insert that was in flight during the build', async () => {
    const set = vi.fn<(send: () => unknown) => unknown>((send) => users.buildIndexes().then(send));
    await plainOf(intercepted(other, { set })).insert('ada', { email: 'a' });
    expect(set).toHaveBeenCalled();
    await expectAgreement();
  });

  it('warns if such a commit has taken a value of another record, because it cannot be refused any more', async () => {
    const warn = vi.spyOn(process, 'emitWarning').mockReturnValue();
    onTestFinished(() => warn.mockRestore());
    await plain.insert('ada', { email: 'a' });
    await withSlowCommit((tx) => plain.in(tx).insert('bob', { email: 'a' }));
    expect(warn.mock.calls).toMatchObject([[expect.stringContaining('"bob"'), { code: 'FLOTILLA_INDEX_INCOMPLETE' }]]);
    expect(await users.by('team').count()).toBe(2);
  });

  it('leaves no entry if it clears the collection during the build', async () => {
    await plain.insert('ada', { email: 'a' });
    const batch = (send: () => unknown) => users.buildIndexes().then(send);
    await plainOf(intercepted(other, { batch })).clear();
    expect(await entries()).toEqual([]);
  });
});

it('concurrent writes share one read of the list, also among declarations', async () => {
  const get = vi.fn<(send: () => unknown) => unknown>((send) => send());
  const counted = intercepted(other, { get });
  const release = gate();
  const writes = range(20).map((n) => release.opened.then(() => plainOf(counted).insert(`u${n}`, { email: `e${n}` })));
  release.open();
  await Promise.all(writes);
  expect(get.mock.calls.length).toBeLessThan(10);
});

it('refuses no valid write and accepts no duplicate while indexes are added and removed', async () => {
  await plain.insertMany(range(300).map((n) => ({ id: `old${n}`, value: { email: `old${n}` } })));
  const stores = clients.map((client) => client.namespace(prefix));
  const writers = stores.map(plainOf);
  let isContested = false;
  let serial = 0;

  /** Each writer owns some ids. Its addresses are new, except those that it contests, which may be refused. */
  async function writeOnce(at: number): Promise<void> {
    const n = (serial += 1);
    const id = `old${at + 4 * (n % 75)}`;
    const writer = writers[at]!;
    const value = { email: `e${n}`, team: `t${n % 3}`, tags: [`g${n % 5}`] };
    if (n % 7 === 0) await writer.delete(id);
    else if (n % 7 === 1) await stores[at]!.transaction((tx) => writer.in(tx).set(id, value));
    else if (n % 7 === 2) await writer.insert(`new${n}`, value);
    else if (n % 7 > 3 || !isContested) await writer.upsert(id, () => value);
    else {
      const claim = writer.set(id, { email: `contested${n % 3}` });
      await claim.catch((error: unknown) => expect(error).toMatchObject(duplicate));
    }
  }

  /** Every writer keeps writing during `step`, and makes some more writes after it. */
  async function during(step: () => Promise<unknown>): Promise<void> {
    let isDone = false;
    const loops = writers.map(async (_, at) => {
      for (let left = 15; left > 0; left -= Number(isDone)) await writeOnce(at);
    });
    await Promise.all([step().finally(() => (isDone = true)), ...loops]);
  }
  const deploy = (declare: (own: Store) => unknown, places: number[]) =>
    during(async () => places.forEach((at) => (writers[at] = declare(stores[at]!) as typeof plain)));

  await deploy(usersOf, [0, 1]);
  isContested = true;
  await during(() => users.buildIndexes());
  await expectAgreement();

  await deploy(plainOf, [0, 1]);
  await expectAgreement();
  isContested = false;
  await during(() => Promise.all(Object.values(indexes).map((index) => plain.dropIndex(index))));
  // A commit that was slow may have left an entry, which is harmless. No later write adds one.
  const left = await entries();
  await during(() => Promise.resolve());
  expect([await entries(), await store.getJson('users/builds/catalog')]).toEqual([left, { indexes: {} }]);
});
