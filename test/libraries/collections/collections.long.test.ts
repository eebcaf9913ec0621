/** Collections, on an embedded store. */
import { randomUUID } from 'node:crypto';
import * as v from 'valibot';
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { z } from 'zod';
import { collection, type Item } from '../../../src/libraries/collections/collection.ts';
import { FlotillaError, type Store, type Tx } from '../../../src/client/connect.ts';
import { all, changedBeforeCommit, gate, intercepted } from '../../client/support/intercepted.ts';
import { useLibraryStore } from '../../client/support/store-setup.ts';

const schema = z.object({
  email: z.string().toLowerCase(),
  team: z.string().optional(),
  age: z.number().optional(),
  joined: z.date().optional(),
});
const indexes = {
  email: { fields: ['email'], unique: true },
  teamAge: { fields: ['team', 'age'] },
  joined: { fields: ['joined'] },
} as const;
const usersOf = (own: Store) => collection(own, 'users', { schema, indexes });
const idsOf = async (items: AsyncIterable<Item<unknown>>) => (await all(items)).map(({ id }) => id);
const entries = async () => {
  const keys = (await all(store.scan('users/'))).map(({ keyText }) => keyText);
  return keys.filter((key) => /^users\/(index|unique)\//.test(key));
};
const range = (length: number) => Array.from({ length }, (_, n) => n);

let root: Store;
let store: Store;
let users: ReturnType<typeof usersOf>;
useLibraryStore((own) => (root = own));
beforeEach(() => {
  store = root.namespace(`${randomUUID()}/`);
  users = usersOf(store);
});

describe('records', () => {
  it('are inserted, read, changed and deleted, and leave only the keys that announce the unique index', async () => {
    const joined = new Date();
    expect(await users.insert('ada', { email: 'Ada@x', joined })).toEqual({ email: 'ada@x', joined });
    await expect(users.insert('ada', { email: 'new@x' })).rejects.toMatchObject({ code: 'duplicate' });
    expect(await users.update('ada', { team: 'red', age: 36 })).toMatchObject({ email: 'ada@x', age: 36 });
    await users.update('ada', (user) => ({ ...user, age: user.age! + 1 }));
    expect(await users.getMany(['bob', 'ada'])).toEqual([undefined, { email: 'ada@x', joined, team: 'red', age: 37 }]);
    expect(await users.getRaw('ada')).toMatchObject({ contentType: 'application/json' });
    expect(await entries()).toHaveLength(3);
    await users.set('ada', { email: 'ada@y' });
    expect(await entries()).toEqual(['users/unique/email/s:ada@y!']);
    expect([await users.delete('ada'), await users.delete('ada')]).toEqual([true, false]);
    expect([await users.get('ada'), await users.update('ada', { age: 1 })]).toEqual([undefined, undefined]);
    const left = (await all(store.scan())).map(({ keyText, text }) => [keyText, text()]);
    expect(left).toEqual([
      ['users/builds/catalog', expect.any(String)],
      ['users/builds/unique/email', '{"built":false}'],
    ]);
  });

  it('are listed, paged and counted by id', async () => {
    for (const id of ['b', 'a/2', 'a', 'a b', 'a/{1}']) await users.insert(id, { email: id });
    expect(await idsOf(users.list())).toEqual(['a', 'a b', 'a/2', 'a/{1}', 'b']);
    expect(await idsOf(users.list({ startsWith: 'a/', reverse: true }))).toEqual(['a/{1}', 'a/2']);
    expect(await idsOf(users.list({ gt: 'a', limit: 2 }))).toEqual(['a b', 'a/2']);
    expect([await users.count(), await users.count({ lte: 'a' }), await users.count({ lt: 'a' })]).toEqual([5, 1, 0]);
    const first = await users.page({ limit: 4 });
    expect(await users.page({ cursor: first.cursor })).toEqual({ entries: [{ id: 'b', value: { email: 'b' } }] });
  });

  it('are listed in both directions beyond the first page', async () => {
    const ids = range(130).map((n) => `u${n}`);
    const plain = collection(store, 'users', { schema });
    await plain.insertMany(ids.map((id) => ({ id, value: { email: id } })));
    expect(await idsOf(plain.list())).toEqual(ids.toSorted());
    expect(await idsOf(plain.list({ reverse: true, limit: 120 }))).toEqual(ids.toSorted().reverse().slice(0, 120));
    expect([await plain.clear(), await store.count()]).toEqual([130, 1]);
  });

  it('are neither read nor written by a call whose signal has aborted', async () => {
    await users.buildIndexes();
    await users.insert('ada', { email: 'a', team: 'red', age: 1 });
    await users.by('email').count();
    const call = { signal: AbortSignal.abort() };
    const byEmail = users.by('email');
    const calls = [
      ...[users.get('ada', call), users.getMany(['ada'], call), all(users.list(call)), users.page(call)],
      ...[users.count(call), byEmail.get('a', call), byEmail.count(call)],
      ...[users.set('ada', { email: 'b' }, call), users.update('ada', {}, call), users.delete('ada', call)],
      ...[users.upsert('bob', () => ({ email: 'b' }), call), users.deleteMany(['ada'], call), users.clear(call)],
      ...[users.buildIndexes(call), users.repairIndexes(call), users.dropIndex(indexes.email, call)],
    ];
    expect(await Promise.all(calls.map(outcomeOf))).toMatchObject(calls.map(() => ({ code: 'aborted' })));
    expect([await all(users.watch({ ...call, initial: true })), await idsOf(byEmail.list())]).toEqual([[], ['ada']]);
  });

  it('that no longer fit the schema are named in errors, and can be read raw, skipped, replaced and deleted', async () => {
    for (const id of ['ada', 'bob', 'cy']) await users.insert(id, { email: id, ...(id === 'cy' && { age: 3 }) });
    await store.set('users/records/dee', 'not JSON');
    const strict = collection(store, 'users', {
      schema: v.object({ email: v.string(), age: v.number() }),
      indexes: { email: indexes.email },
    });
    await strict.buildIndexes();
    const refused = { code: 'invalid_record', key: 'users/records/ada', issues: [{ path: ['age'] }] };
    await expect(strict.get('ada')).rejects.toThrow('stored at "users/records/ada" is invalid. Field age: ');
    for (const read of [strict.update('ada', {}), all(strict.list()), strict.by('email').get('ada')].map(outcomeOf)) {
      expect(await read).toMatchObject(refused);
    }
    const skipped: string[] = [];
    expect(await idsOf(strict.list({ limit: 1, onInvalid: (_, id) => skipped.push(id) }))).toEqual(['cy']);
    expect([skipped, (await strict.getRaw('ada'))?.json()]).toEqual([['ada', 'bob'], { email: 'ada' }]);
    await strict.set('ada', { email: 'lovelace', age: 36 });
    expect([await strict.delete('bob'), await strict.delete('dee')]).toEqual([true, true]);
    expect(await entries()).toEqual(['users/unique/email/s:cy!', 'users/unique/email/s:lovelace!']);
  });

  it('lose no update among many callers', async () => {
    await users.insert('ada', { email: 'a', team: 'red', age: 0 });
    await Promise.all(range(30).map(() => users.update('ada', (user) => ({ ...user, age: user.age! + 1 }))));
    expect([(await users.get('ada'))?.age, (await entries()).length]).toEqual([30, 2]);
  });

  it('refuse bad arguments, and write nothing', async () => {
    await users.buildIndexes();
    const loose = users as unknown as Record<string, (...words: unknown[]) => Promise<unknown>>;
    const calls: [string, () => unknown][] = [
      ['Field email: ', () => loose['insert']!('a', { email: 1 })],
      ['up to 768 bytes', () => users.insert('a', { email: 'x'.repeat(800) })],
      ['well-formed strings', () => users.insert('a', { email: '\ud800' })],
      ['An id must be', () => loose['get']!(7)],
      ['An id must be', () => users.set('', { email: 'a' })],
      ['ttl must be', () => users.set('a', { email: 'a' }, { ttl: 0 })],
      ['Use ttl', () => loose['set']!('a', { email: 'a' }, { tll: 5 })],
      ['ifMatch is not supported', () => loose['insert']!('a', { email: 'a' }, { ifMatch: '"1"' })],
      ['call by(index)', () => loose['count']!({ equals: 'a' })],
      ['Look up the index', () => users.by('teamAge').count({ equals: undefined as never })],
      ['Look up the index', () => users.by('email').get({ gt: '' } as never)],
      ['a value for each field', () => users.by('teamAge').get('red' as never)],
      ['more values', () => users.by('email').count({ equals: 'a', gt: 'a' } as never)],
      ['no index "mail"', () => loose['by']!('mail')],
      ['takes a transaction', () => loose['in']!(store)],
      ['Pass a store', () => usersOf(Promise.resolve(store) as never)],
      ["collection's name", () => collection(store, 'a/b', { schema })],
      ['Standard Schema', () => collection(store, 'a', { schema: {} as never })],
    ];
    for (const [message, call] of calls) await expect(Promise.resolve().then(call), message).rejects.toThrow(message);
    expect([await users.count(), await entries(), await users.by('email').get('x'.repeat(2000))]).toEqual([
      0,
      [],
      undefined,
    ]);
  });
});

const outcomeOf = (call: Promise<unknown>) => call.catch((error: unknown) => error);

/** Collects the codes of the process's warnings until the test ends. */
function warningCodes(): unknown[] {
  const codes: unknown[] = [];
  const warn = vi.spyOn(process, 'emitWarning');
  warn.mockImplementation((_, options) => void codes.push((options as { code?: string }).code));
  onTestFinished(() => warn.mockRestore());
  return codes;
}

describe('promises', () => {
  const accountsOf = (own: Store) =>
    collection(own, 'accounts', {
      schema: z.object({
        credits: z.number().default(0),
        limits: z.object({ daily: z.number() }).partial().optional(),
      }),
    });

  it("of update's function are awaited, and a rejection writes nothing", async () => {
    const accounts = accountsOf(store);
    await accounts.insert('a', { credits: 5, limits: { daily: 1 } });
    const updated = await accounts.update('a', (old) => Promise.resolve({ ...old, credits: old.credits + 1 }));
    await expect(accounts.update('a', () => Promise.reject(new Error('no')))).rejects.toThrow('no');
    expect([updated, await accounts.get('a')]).toEqual(range(2).map(() => ({ credits: 6, limits: { daily: 1 } })));
  });

  it("let update's function write other records of its transaction, and run it once for each call", async () => {
    const accounts = accountsOf(store);
    await accounts.insert('a', {});
    await store.transaction(async (tx) => {
      const pay = async (old: { credits: number }) => {
        await accounts.in(tx).insert(randomUUID(), {});
        return { credits: old.credits + 1 };
      };
      await Promise.all(range(3).map(() => accounts.in(tx).update('a', pay)));
    });
    expect([await accounts.get('a'), await accounts.count()]).toEqual([{ credits: 3 }, 4]);
  });

  it('fail a function that waits for a write of its own record, instead of hanging', async () => {
    const accounts = accountsOf(store);
    await accounts.insert('a', { credits: 1 });
    const nested = (tx: Tx) => accounts.in(tx).update('a', () => accounts.in(tx).set('a', {}, { timeoutMs: 20 }));
    await expect(store.transaction(nested)).rejects.toThrow('must not write its own record');
    expect(await accounts.get('a')).toEqual({ credits: 1 });
  });

  it('are refused as a record and as a field', async () => {
    const accounts = accountsOf(store);
    const promise = Promise.resolve({ daily: 1 }) as never;
    await expect(accounts.set('a', promise)).rejects.toThrow('It is a promise');
    await expect(accounts.set('a', { limits: promise })).rejects.toThrow('Field limits: It is a promise');
    expect(await accounts.count()).toBe(0);
  });

  it('of onInvalid are awaited by listings and watches', async () => {
    await store.set('users/records/ada', 'not JSON');
    const onInvalid = () => Promise.reject(new Error('not repaired'));
    await expect(all(users.list({ onInvalid }))).rejects.toThrow('not repaired');
    await expect(users.page({ onInvalid })).rejects.toThrow('not repaired');
    await expect(all(users.watch({ initial: true, onInvalid }))).rejects.toThrow('not repaired');
  });
});

describe('many records with TTLs', () => {
  const member = (n: number) => ({ email: `e${n}`, team: 'red', age: 1 });
  const insertAll = (numbers: number[], ttlOf: (n: number) => string) =>
    store.transaction((tx) =>
      Promise.all(numbers.map((n) => users.in(tx).insert(`u${n}`, member(n), { ttl: ttlOf(n) }))),
    );

  it('do not hide the next record from a lookup when they have just expired', async () => {
    await users.buildIndexes();
    for (const part of range(4)) await insertAll(range(1200).slice(part * 300, part * 300 + 300), () => '1ms');
    await users.insert('v', member(-1));
    await expect.poll(() => users.count()).toBe(1);
    const codes = warningCodes();
    const inside = await store.transaction(async (tx) => {
      const by = users.in(tx).by('teamAge');
      return [(await by.get(['red', 1]))?.id, await by.count()];
    });
    expect([inside, codes]).toEqual([['v', 1], []]);

    let reads = 0;
    const counted = (send: () => unknown) => ((reads += 1), send());
    const snapshot = async (send: () => Promise<Store>) => intercepted(await send(), { getMany: counted });
    const by = usersOf(intercepted(store, { getMany: counted, txn: counted, snapshot })).by('teamAge');
    expect(await by.get(['red', 1])).toMatchObject({ id: 'v' });
    expect(reads).toBeLessThan(30);
  });

  it('change an indexed field in one transaction, and each entry follows its own record', async () => {
    await insertAll(range(120), (n) => `${n + 1}h`);
    const codes = warningCodes();
    let scans = 0;
    const scan = (send: () => unknown) => ((scans += 1), send());
    const counted = usersOf(intercepted(store, { scan }));
    await store.transaction((tx) =>
      Promise.all(range(120).map((n) => counted.in(tx).update(`u${119 - n}`, { age: 2 }))),
    );
    const indexed = await all(store.scan('users/index/team,age/', { metadata: true }));
    const hours = indexed.map(({ json, metadata }) => [json(), Math.floor(metadata!.ttlMs! / 3_600_000)]);
    expect(Object.fromEntries(hours)).toEqual(Object.fromEntries(range(120).map((n) => [`u${n}`, n + 1])));
    expect([scans < 10, codes]).toEqual([true, []]);
  });

  it.each(['read', 'written'])('do not give an entry the TTL of an earlier version of a %s record', async (use) => {
    await insertAll(range(3), () => '1h');
    const ttlsRead = gate();
    const extended = gate();
    void ttlsRead.opened
      .then(() => users.set('u2', { ...member(2), joined: new Date() }, { ttl: '9h' }))
      .finally(extended.open);
    await store.transaction(async (tx) => {
      // The second update also reads the TTLs of its neighbours.
      for (const id of ['u0', 'u1']) await users.in(tx).update(id, { age: 2 });
      ttlsRead.open();
      await extended.opened;
      if (use === 'written') await users.in(tx).update('u2', () => member(2));
      await users.in(tx).update('u2', { age: 2 });
    });
    const indexed = await all(store.scan('users/index/team,age/', { metadata: true }));
    expect(indexed.map(({ metadata }) => Math.floor(metadata!.ttlMs! / 3_600_000))).toEqual([1, 1, 9]);
  });

  it('can be inserted and changed by the same transaction', async () => {
    await store.transaction(async (tx) => {
      await Promise.all(range(120).map((n) => users.in(tx).insert(`u${n}`, member(n), { ttl: '1h' })));
      await Promise.all(range(120).map((n) => users.in(tx).update(`u${n}`, { age: 2 })));
    });
    const indexed = await all(store.scan('users/index/team,age/', { metadata: true }));
    expect(indexed.map(({ metadata }) => Math.floor(metadata!.ttlMs! / 3_600_000))).toEqual(range(120).map(() => 1));
  });
});

it('concurrent writes of a transaction share their rounds of reads', async () => {
  await store.transaction((tx) => Promise.all(range(60).map((n) => users.in(tx).insert(`u${n}`, { email: `e${n}` }))));
  const writeOf = (tx: Tx, n: number) => {
    if (n % 3 === 0) return users.in(tx).delete(`u${n}`);
    return n % 3 === 1
      ? users.in(tx).update(`u${n}`, { email: `F${n}` })
      : users.in(tx).set(`u${n}`, { email: `f${n}` });
  };
  const rounds = await store.transaction(async (tx) => {
    const seen = new Set<unknown>();
    const state = { rounds: 0, inFlight: 0 };
    const get = tx.get.bind(tx);
    tx.getMany = (keys) => Promise.all(Array.from(keys, (key) => tx.get(key)));
    tx.get = (key) => {
      if (seen.has(key)) return get(key);
      seen.add(key);
      if (state.inFlight === 0) state.rounds += 1;
      state.inFlight += 1;
      return get(key).finally(() => (state.inFlight -= 1));
    };
    await Promise.all(range(60).map((n) => writeOf(tx, n)));
    return state.rounds;
  });
  expect([rounds < 10, await users.count(), (await entries()).length]).toEqual([true, 40, 40]);
});

describe('indexes', () => {
  beforeEach(() => users.buildIndexes());

  it('select values and ordered ranges', async () => {
    const rows = {
      a: ['red', 10],
      b: ['red', 9],
      c: ['red', -1],
      d: ['red/x', 1],
      e: ['{red}', 1],
      f: ['red', 9],
    } as const;
    for (const [id, [team, age]] of Object.entries(rows)) {
      await users.insert(id, { email: id, team, age, joined: new Date(2020 + age, 0) });
    }
    await users.insert('g', { email: 'g', team: 'red' });
    const by = users.by('teamAge');
    const lists = [
      by.list(),
      by.list({ equals: 'red' }),
      by.list({ equals: 'red', gt: -1, lte: 9 }),
      by.list({ equals: 'red', gte: -1, lt: 9 }),
      by.list({ equals: ['red', 9], reverse: true, limit: 1 }),
      by.list({ gt: 'red' }),
      by.list({ startsWith: 'red/' }),
      users.by('joined').list({ gte: new Date(2029, 0) }),
    ];
    const found = await Promise.all(lists.map(async (list) => (await idsOf(list)).join('')));
    expect(found).toEqual(['gcbfade', 'gcbfa', 'bf', 'c', 'f', 'de', 'd', 'bfa']);
    expect([(await by.get(['red', 9]))?.id, await by.get(['red', 8]), await by.count({ equals: 'red' })]).toEqual([
      'b',
      undefined,
      5,
    ]);
    const { cursor } = await by.page({ equals: 'red', limit: 4 });
    expect(await by.page({ equals: 'red', cursor })).toMatchObject({ entries: [{ id: 'a' }], cursor: undefined });
  });

  it('return pages in reverse, by id and by value', async () => {
    for (const id of ['a', 'b', 'c']) await users.insert(id, { email: id });
    for (const listing of [users, users.by('email')]) {
      const first = await listing.page({ reverse: true, limit: 2 });
      const second = await listing.page({ reverse: true, cursor: first.cursor });
      expect([...first.entries, ...second.entries].map(({ id }) => id)).toEqual(['c', 'b', 'a']);
    }
  });

  it('give a unique value to one of many claimants, and name the index and the value to the others', async () => {
    const outcomes = await Promise.all(range(20).map((n) => outcomeOf(users.insert(`u${n}`, { email: 'Ada@x' }))));
    const owner = (await users.by('email').get('ada@x'))!.id;
    const errors = outcomes.filter((outcome) => outcome instanceof FlotillaError);
    expect([errors.length, await users.count()]).toEqual([19, 1]);
    expect(errors[0]).toMatchObject({ code: 'duplicate', index: 'email', key: `users/records/${owner}` });
    expect(errors[0]!.message).toBe('The unique index "email" of users already has the value "ada@x".');
    await users.update(owner, { email: 'other@x' });
    await users.insert('next', { email: 'ada@x' });
  });

  it.each<[string, (own: typeof users) => Promise<unknown>, string[]]>([
    ['set', (own) => own.set('ada', { email: 'c' }), ['users/unique/email/s:c!']],
    ['update', (own) => own.update('ada', () => ({ email: 'c' })), ['users/unique/email/s:c!']],
    ['delete', (own) => own.delete('ada'), []],
  ])('lose the entries of a version that is written just before the commit of a %s', async (_, write, left) => {
    await users.insert('ada', { email: 'a' });
    await write(usersOf(changedBeforeCommit(store, () => users.update('ada', { team: 'red', age: 1 }))));
    expect(await entries()).toEqual(left);
  });

  it.each(['linearizable', 'latest'] as const)(
    'do not return a record that changed after its entry was read: %s',
    async (consistency) => {
      await users.insert('ada', { email: 'a', team: 'red', age: 1 });
      const changed = async (send: () => unknown) => users.update('ada', { team: 'blue' }).then(send);
      const by = usersOf(intercepted(store, { getMany: changed, txn: changed })).by('teamAge');
      expect(await all(by.list({ equals: 'red', consistency }))).toEqual([]);
    },
  );

  it('find the new owner of a unique value that was handed over between the two reads', async () => {
    await users.insert('ada', { email: 'boss' });
    const handOver = async (tx: Tx) => {
      await users.in(tx).update('ada', { email: 'ada' });
      await users.in(tx).insert('bob', { email: 'boss' });
    };
    const get = async (send: () => unknown, key: string) => {
      if (key === 'users/records/ada') await store.transaction(handOver);
      return send();
    };
    expect(await usersOf(intercepted(store, { get })).by('email').get('boss')).toMatchObject({ id: 'bob' });
  });

  it('cost a write nothing but its record if no indexed field changes, and never a shared key', async () => {
    const small = collection(store, 'users', { schema, indexes: { email: indexes.email } });
    await small.insert('ada', { email: 'a' });
    const touched = await store.transaction(async (tx) => {
      const spies = (['get', 'set', 'delete'] as const).map((method) => vi.spyOn(tx, method));
      await small.in(tx).update('ada', { age: 1 });
      const updated = new Set(spies.flatMap((spy) => spy.mock.calls.map(([key]) => key)));
      await small.in(tx).insert('bob', { email: 'b' });
      await small.in(tx).by('email').get('b');
      return [[...updated], spies.flatMap((spy) => spy.mock.calls.filter(([key]) => String(key).includes('builds')))];
    });
    expect(touched).toEqual([['users/records/ada'], []]);
  });

  it('outlive a record that expires, and then free its unique value and omit it', async () => {
    await users.insert('ada', { email: 'a', team: 'red', age: 1 }, { ttl: '1ms' });
    await expect.poll(() => users.get('ada')).toBeUndefined();
    expect(await entries()).toHaveLength(2);
    const by = users.by('teamAge');
    expect([await users.by('email').get('a'), await all(by.list()), await by.count()]).toEqual([undefined, [], 0]);
    await users.insert('bob', { email: 'a' });
    expect((await users.by('email').get('a'))?.id).toBe('bob');
  });

  it("follow a record's TTL through updates, whatever this machine's clock says", async () => {
    const minutesLeft = async () => {
      const keys = (await all(store.scan('users/', { metadata: true }))).filter(
        ({ keyText }) => !keyText.includes('builds'),
      );
      return keys.map(({ metadata }) => Math.ceil((metadata?.ttlMs ?? Infinity) / 60_000 / 5) * 5);
    };
    await users.insert('ada', { email: 'a' }, { ttl: '59m' });
    expect(await minutesLeft()).toEqual([60, 65]);
    const clock = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 86_400_000);
    await users.update('ada', { email: 'b' }).finally(() => clock.mockRestore());
    expect(await minutesLeft()).toEqual([60, 65]);
    await users.update('ada', {}, { ttl: '119m' });
    expect(await minutesLeft()).toEqual([120, 125]);
    await users.set('ada', { email: 'b' });
    expect(await minutesLeft()).toEqual([Infinity, Infinity]);
  });
});

describe('a transaction', () => {
  it('sees its own writes, applies all or none, and causes no warning', async () => {
    await users.buildIndexes();
    const warn = vi.spyOn(process, 'emitWarning');
    onTestFinished(() => warn.mockRestore());
    const run = (email: string) =>
      store.transaction(async (tx) => {
        await users.in(tx).insert('ada', { email: 'a', team: 'red', age: 1 });
        const seen = [await idsOf(users.in(tx).by('teamAge').list({ equals: 'red' })), await users.in(tx).count()];
        await users.in(tx).insert('bob', { email });
        return seen;
      });
    await expect(run('a')).rejects.toMatchObject({ code: 'duplicate' });
    expect([await users.count(), await entries()]).toEqual([0, []]);
    expect([await run('b'), await users.count(), warn.mock.calls]).toEqual([[['ada'], 1], 2, []]);
  });

  it('keeps a value unique, and loses no update, among its own concurrent calls', async () => {
    const outcomes = await store.transaction(async (tx) => {
      const inserts = ['ada', 'bob'].map((id) => outcomeOf(users.in(tx).insert(id, { email: 'a', age: 0 })));
      const updates = range(3).map(() => users.in(tx).update('ada', (user) => ({ ...user, age: user.age! + 1 })));
      return Promise.all([...inserts, ...updates]);
    });
    expect(outcomes[1]).toMatchObject({ code: 'duplicate' });
    expect(await all(users.list())).toEqual([{ id: 'ada', value: { email: 'a', age: 3 } }]);
  });

  it('keeps a value unique among its own updates whose functions are asynchronous', async () => {
    for (const id of ['ada', 'bob']) await users.insert(id, { email: id });
    const returned = gate();
    const outcomes = await store.transaction(async (tx) => {
      const claim = () => returned.opened.then(() => ({ email: 'same' }));
      const updates = ['ada', 'bob'].map((id) => outcomeOf(users.in(tx).update(id, claim)));
      // This call has its turn once both functions are running.
      await users.in(tx).delete('absent');
      returned.open();
      return Promise.all(updates);
    });
    expect(outcomes[1]).toMatchObject({ code: 'duplicate' });
  });

  it('runs again if an expired record that its lookup has omitted is created again', async () => {
    const ada = { email: 'a', team: 'red', age: 1 };
    await users.buildIndexes();
    await users.insert('ada', ada, { ttl: '1ms' });
    await expect.poll(() => users.get('ada')).toBeUndefined();
    const overtaken = changedBeforeCommit(store, () => users.insert('ada', ada));
    expect(await overtaken.transaction((tx) => idsOf(users.in(tx).by('teamAge').list()))).toEqual(['ada']);
  });

  it('finds a live record whose entry is about to expire', async () => {
    await users.buildIndexes();
    await users.insert('ada', { email: 'a', team: 'red', age: 1 }, { ttl: '1m' });
    for (const key of await entries()) await store.touch(key, '2m');
    await users.insert('abe', { email: 'expired', team: 'red', age: 1 }, { ttl: '1ms' });
    await expect.poll(() => users.get('abe')).toBeUndefined();
    expect(await store.transaction((tx) => idsOf(users.in(tx).by('teamAge').list()))).toEqual(['ada']);
  });
});

describe('an index that is added later', () => {
  const idOf = (n: number) => `u${String(n).padStart(3, '0')}`;
  const fill = (count: number, emailOf = idOf) =>
    store.transaction(async (tx) => {
      const old = collection(store, 'users', { schema }).in(tx);
      await Promise.all(range(count).map((n) => old.insert(idOf(n), { email: emailOf(n) })));
    });
  const emailsOf = (own: Store) => collection(own, 'users', { schema, indexes: { email: indexes.email } });

  it('refuses lookups until it is built, and the build resumes where it was interrupted', async () => {
    await fill(250);
    const starts: unknown[] = [];
    const page = (send: () => unknown, { start }: { start?: string }) => {
      return starts.push(start) === 2 ? Promise.reject(new Error('interrupted')) : send();
    };
    const later = emailsOf(intercepted(store, { page }));
    await expect(later.buildIndexes()).rejects.toThrow('interrupted');
    const by = later.by('email');
    for (const lookup of [by.get('u000'), all(by.list()), by.page(), by.count()].map(outcomeOf)) {
      expect(await lookup).toMatchObject({ code: 'index_not_built', index: 'email' });
    }
    await later.buildIndexes();
    await later.buildIndexes();
    // Each call that gets that far also compares the records with the schema's transform.
    expect(starts).toEqual([undefined, 'users/records/u199"', 'users/records/u199"', undefined, undefined]);
    expect(await by.count()).toBe(250);
  });

  it('agrees with the records when two builds race with writes', async () => {
    await fill(250);
    const later = emailsOf(store);
    const write = (n: number) => {
      if (n % 3 === 0) return later.delete(idOf(n));
      return n % 3 === 1 ? later.update(idOf(n), { email: `new${n}` }) : later.insert(`a${n}`, { email: `a${n}` });
    };
    // The writes fall between the build's listing of ids and its transactions, or among those.
    let writes: Promise<unknown> | undefined;
    const page = async (send: () => unknown) => {
      const listed = await send();
      writes ??= Promise.all(range(50).map((n) => write(5 * n)));
      return listed;
    };
    await Promise.all([emailsOf(intercepted(store, { page })).buildIndexes(), later.buildIndexes()]);
    await writes;
    const expected = (await all(later.list())).map(({ value }) => `users/unique/email/s:${value.email}!`);
    expect(await entries()).toEqual(expected.toSorted());
  });

  it('reports a duplicate, and keeps the entry of its first owner when the second is corrected', async () => {
    await fill(2, () => 'same');
    const later = emailsOf(store);
    await later.set('u000', { email: 'same' }, { ttl: '1h' });
    await expect(later.buildIndexes()).rejects.toMatchObject({ code: 'duplicate', key: 'users/records/u000' });
    await later.update('u001', { email: 'other' });
    expect(await entries()).toEqual(['users/unique/email/s:other!', 'users/unique/email/s:same!']);
    await later.buildIndexes();
  });

  it('covers a field that older records get from a default, and keeps their other fields', async () => {
    await fill(1);
    const roles = collection(store, 'users', {
      schema: z.object({ role: z.string().default('guest') }),
      indexes: { role: { fields: ['role'] } },
    });
    await roles.buildIndexes();
    expect(await idsOf(roles.by('role').list({ equals: 'guest' }))).toEqual(['u000']);
    expect((await roles.getRaw('u000'))?.json()).toEqual({ email: 'u000', role: 'guest' });
  });

  it('reports a record whose value is too long for it, which can still be deleted', async () => {
    await fill(1, () => 'x'.repeat(2000));
    await expect(users.buildIndexes()).rejects.toMatchObject({ code: 'invalid_record', key: 'users/records/u000' });
    expect(await users.delete('u000')).toBe(true);
  });

  it('is another index once its definition changes, and can be dropped', async () => {
    await fill(2);
    const later = emailsOf(store);
    await later.buildIndexes();
    const changed = collection(store, 'users', { schema, indexes: { email: { fields: ['email'] } } });
    await expect(changed.by('email').count()).rejects.toMatchObject({ code: 'index_not_built' });
    expect(await later.by('email').count()).toBe(2);
    await changed.dropIndex(indexes.email);
    await expect(later.by('email').count()).rejects.toMatchObject({ code: 'index_not_built' });
    expect(await store.count()).toBe(3);
  });
});

describe('a watch', () => {
  it('yields typed records and no index entries, and resumes from a cursor', async () => {
    const joined = new Date();
    await users.insert('a b', { email: 'a', joined });
    const events = users.watch({ initial: true })[Symbol.asyncIterator]();
    const next = async () => (await events.next()).value as { cursor: string };
    expect(await next()).toMatchObject({ type: 'put', id: 'a b', value: { joined } });
    const synced = await next();
    await users.delete('a b');
    expect([synced, await next()]).toMatchObject([{ type: 'synced' }, { type: 'delete', id: 'a b' }]);
    await events.return?.();
    const resumed = users.watch({ from: synced.cursor })[Symbol.asyncIterator]();
    expect((await resumed.next()).value).toMatchObject({ type: 'delete' });
    await resumed.return?.();
  });

  it('does not resume again from a cursor that has expired, and reports an expiry as such', async () => {
    let attempts = 0;
    const watch = (send: () => unknown, { from }: { from?: string }) => {
      if (from === undefined) return send();
      attempts += 1;
      const code = attempts === 1 ? 'cursor_expired' : 'invalid_argument';
      const next = () =>
        Promise.reject(new FlotillaError({ code, detail: '', outcome: 'not_applied', retryable: false }));
      return { [Symbol.asyncIterator]: () => ({ next }) };
    };
    const types: string[] = [];
    for await (const { type } of usersOf(intercepted(store, { watch })).watch({ from: 'old', initial: true })) {
      if (type === 'synced') await users.insert('ada', { email: 'a' }, { ttl: '1ms' });
      if (types.push(type) === 4) break;
    }
    expect(types).toEqual(['reset', 'synced', 'put', 'expire']);
  });

  it('reports a reset after cursor_expired, and lists again', async () => {
    await users.insert('ada', { email: 'a' });
    await users.insert('bob', { email: 'b' });
    let watches = 0;
    async function* watch(send: () => AsyncIterable<{ type: string }>) {
      watches += 1;
      for await (const event of send()) {
        yield event;
        if (watches > 1 || event.type !== 'synced') continue;
        throw new FlotillaError({ code: 'cursor_expired', detail: '', outcome: 'not_applied', retryable: false });
      }
    }
    const types: string[] = [];
    for await (const { type } of usersOf(intercepted(store, { watch })).watch({ id: 'ada', initial: true })) {
      if (types.push(type) === 5) break;
    }
    expect(types).toEqual(['put', 'synced', 'reset', 'put', 'synced']);
  });
});
