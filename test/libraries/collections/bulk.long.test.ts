/** Indexes on paths and arrays, and the writes of many records. */
import { randomUUID } from 'node:crypto';
import { beforeEach, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { collection, type Item } from '../../../src/libraries/collections/collection.ts';
import { FlotillaError, type Store, type TransactionFunction } from '../../../src/client/connect.ts';
import { all, intercepted } from '../../client/support/intercepted.ts';
import { libraryCluster, useStore } from '../../client/support/store-setup.ts';

const schema = z.object({
  profile: z.object({ email: z.string().toLowerCase(), note: z.string().optional() }).optional(),
  tags: z.array(z.string().nullable()).optional(),
  lines: z.array(z.object({ sku: z.number() })).optional(),
  rank: z.number().optional(),
});
const indexes = {
  email: { fields: ['profile.email'], unique: true },
  tag: { fields: ['tags'], multiEntry: true },
  sku: { fields: ['lines.sku'], multiEntry: true, unique: true },
} as const;
const postsOf = (own: Store) => collection(own, 'posts', { schema, indexes });
const range = (length: number) => Array.from({ length }, (_, n) => n);
const idsOf = async (items: AsyncIterable<Item<unknown>>) => (await all(items)).map(({ id }) => id).join('');
const itemOf = (n: number) => ({ id: `p${n}`, value: { profile: { email: `e${n}` } } });
const entries = async () => {
  const keys = (await all(store.scan('posts/'))).map(({ keyText }) => keyText);
  return keys.filter((key) => !/^posts\/(records|builds)\//.test(key));
};

let root: Store;
let store: Store;
let posts: ReturnType<typeof postsOf>;
useStore(libraryCluster, (own) => (root = own));
beforeEach(async () => {
  store = root.namespace(`${randomUUID()}/`);
  posts = postsOf(store);
  await posts.buildIndexes();
});

describe('an index on a path', () => {
  it('finds records, keeps a value unique, and omits records without the field', async () => {
    await posts.insert('a', { profile: { email: 'Ada@x' } });
    await posts.insert('b', {});
    await expect(posts.update('b', { profile: { email: 'ada@x' } })).rejects.toMatchObject({ code: 'duplicate' });
    expect((await posts.by('email').get('ada@x'))?.id).toBe('a');
    expect(await entries()).toEqual(['posts/unique/profile.email/s:ada@x!']);
  });

  it('is repaired without touching the fields beside it', async () => {
    await store.setJson('posts/records/a', { profile: { email: 'Ada@x', unknown: 1 }, lines: [{ sku: 1, more: 2 }] });
    await posts.repairIndexes();
    const json = { profile: { email: 'ada@x', unknown: 1 }, lines: [{ sku: 1, more: 2 }] };
    expect([(await posts.getRaw('a'))?.json(), (await entries()).length]).toEqual([json, 2]);
  });
});

describe('an index on an array', () => {
  it('has an entry for each distinct element, and follows changes', async () => {
    await posts.insert('a', { tags: ['x', 'y', 'x', null] });
    await posts.update('a', { tags: ['y', 'z'] });
    expect(await entries()).toEqual(['posts/multi-index/tags/s:y!a', 'posts/multi-index/tags/s:z!a']);
    await posts.update('a', { tags: [] });
    expect(await entries()).toEqual([]);
  });

  it('lists, pages and counts a record once, at its first element in the range', async () => {
    const tags = { a: ['1', '4'], b: ['2', '3', '\uffff', '😀'], c: ['3'] };
    await posts.insertMany(Object.entries(tags).map(([id, own]) => ({ id, value: { tags: own } })));
    const by = posts.by('tag');
    const lists = [by.list(), by.list({ gte: '3' }), by.list({ reverse: true, lt: '5' }), by.list({ gt: '4' })];
    expect(await Promise.all(lists.map(idsOf))).toEqual(['abc', 'bca', 'acb', 'b']);
    expect([await by.count(), await by.count({ equals: '3' }), await by.count({ gt: '3' })]).toEqual([3, 2, 2]);
    expect(await store.transaction((tx) => posts.in(tx).by('tag').count())).toBe(3);
    const paged: string[] = [];
    let cursor: string | undefined;
    do {
      const page = await by.page({ limit: 2, cursor });
      paged.push(...page.entries.map(({ id }) => id));
      cursor = page.cursor;
    } while (cursor !== undefined);
    expect(paged).toEqual(['a', 'b', 'c']);
  });

  it('is built for existing records, sorted by a further field, and dropped', async () => {
    await posts.insertMany(
      [2, 1, 3].map((rank) => ({ id: `r${rank}`, value: { rank: -rank, tags: ['x', `t${rank}`] } })),
    );
    const ranked = { fields: ['tags', 'rank'], multiEntry: true } as const;
    const later = collection(store, 'posts', { schema, indexes: { ranked } });
    await later.buildIndexes();
    expect(await idsOf(later.by('ranked').list({ equals: 'x', lt: -1 }))).toBe('r3r2');
    await posts.dropIndex(ranked);
    expect(await entries()).toHaveLength(6);
  });

  it('gives a unique element to one record', async () => {
    await posts.insert('a', { lines: [{ sku: 1 }, { sku: 2 }, { sku: 1 }] });
    await expect(posts.insert('b', { lines: [{ sku: 3 }, { sku: 2 }] })).rejects.toThrow('already has the value 2.');
    await posts.update('a', { lines: [{ sku: 1 }] });
    await posts.insert('b', { lines: [{ sku: 2 }] });
    expect([(await posts.by('sku').get(1))?.id, (await posts.by('sku').get(2))?.id]).toEqual(['a', 'b']);
  });

  it('replaces the most elements that a record may have, and refuses more', async () => {
    const linesFrom = (first: number, count: number) => range(count).map((n) => ({ sku: first + n }));
    await posts.insert('a', { lines: linesFrom(0, 300) });
    await posts.set('a', { lines: linesFrom(300, 300) });
    await expect(posts.set('a', { lines: linesFrom(0, 301) })).rejects.toThrow('up to 300 elements');
    await expect(posts.update('a', { tags: ['x'] })).rejects.toThrow('together take 300');
    const two = collection(store, 'two', {
      schema,
      indexes: { both: { fields: ['tags', 'lines.sku'], multiEntry: true } },
    });
    await expect(two.insert('a', { tags: ['x'], lines: [{ sku: 1 }] })).rejects.toThrow('one array');
    expect(await entries()).toHaveLength(300);
  });
});

it('upsert creates or changes a record, loses no call, and keeps a TTL', async () => {
  const add = (old?: { rank?: number | undefined }) => ({ rank: (old?.rank ?? 0) + 1, tags: ['x'] });
  await posts.upsert('timed', add, { ttl: '1h' });
  expect(await posts.upsert('timed', add)).toEqual({ rank: 2, tags: ['x'] });
  await Promise.all(range(10).map((n) => posts.upsert('a', n % 2 === 0 ? add : (old) => Promise.resolve(add(old)))));
  const expiries = [(await posts.getRaw('timed'))?.expiresAt, (await posts.getRaw('a'))?.expiresAt];
  expect([(await posts.get('a'))?.rank, expiries]).toEqual([10, [expect.any(Date), undefined]]);
  await expect(posts.upsert('a', {} as never)).rejects.toThrow('Pass a function');
});

describe('bulk writes', () => {
  it('take more keys than a transaction, in few transactions', async () => {
    let transactions = 0;
    const transaction = (send: () => unknown) => ((transactions += 1), send());
    const counted = postsOf(intercepted(store, { transaction, txn: transaction }));
    expect((await counted.insertMany(range(700).map(itemOf))).at(-1)).toEqual(itemOf(699).value);
    await counted.setMany(range(700).map((n) => ({ id: `p${n}`, value: { tags: ['x', 'y'] } })));
    expect(await counted.deleteMany(range(800).map((n) => `p${n + 1}`))).toBe(699);
    expect(await entries()).toEqual(['posts/multi-index/tags/s:x!p0', 'posts/multi-index/tags/s:y!p0']);
    expect(transactions).toBeLessThan(40);
  });

  it('take more bytes than a transaction', async () => {
    const items = range(8).map((n) => ({
      id: `p${n}`,
      value: { profile: { email: `e${n}`, note: 'x'.repeat(700_000) } },
    }));
    await posts.insertMany(items, { ttl: '1h' });
    expect([await posts.by('email').count(), (await posts.getRaw('p7'))?.expiresAt]).toEqual([8, expect.any(Date)]);
  });

  it('write nothing if an item is invalid', async () => {
    const items = [...range(50).map(itemOf), { id: 'bad', value: { rank: 'high' as never } }];
    const invalid = { code: 'invalid_value', key: 'posts/records/bad', written: [], outcome: 'not_applied' };
    await expect(posts.setMany(items)).rejects.toMatchObject(invalid);
    await expect(posts.insertMany([itemOf(0), { id: 'x' } as never])).rejects.toThrow('an id and a value');
    await expect(posts.deleteMany('p1' as never)).rejects.toThrow('Pass an array of ids');
    expect(await posts.count()).toBe(0);
  });

  it('stop at a duplicate, and name the records before it', async () => {
    const items = range(60).map((n) => (n === 45 ? { ...itemOf(44), id: 'p45' } : itemOf(n)));
    const written = range(45).map((n) => `p${n}`);
    const error = await posts.insertMany(items).catch((thrown: unknown) => thrown);
    expect(error).toMatchObject({ code: 'duplicate', index: 'email', written, undecided: [], outcome: 'unknown' });
    expect([String(error).includes('stopped at "p45"'), await posts.count()]).toEqual([true, 45]);
  });

  it('name the records of a commit whose response was lost', async () => {
    let transactions = 0;
    const txn = async (send: () => Promise<unknown>) => {
      const result = await send();
      if ((transactions += 1) < 2) return result;
      throw new FlotillaError({ code: 'unreachable', detail: 'Lost.', outcome: 'unknown', retryable: false });
    };
    const failing = postsOf(intercepted(store, { txn })).insertMany(range(200).map(itemOf));
    const { written = [], undecided = [] } = (await failing.catch((error: unknown) => error)) as FlotillaError;
    const stored = (await all(posts.list())).map(({ id }) => id);
    expect([written.length > 0, undecided.length > 0, stored]).toEqual([true, true, [...written, ...undecided].sort()]);
  });

  it('pass a record that changes during every transaction of several', async () => {
    await posts.insertMany(range(20).map(itemOf));
    const transaction = (_: unknown, run: TransactionFunction<unknown[] | undefined>) =>
      store.transaction(async (tx) => {
        const results = await run(tx);
        if (results !== undefined && results.length > 1)
          await store.txn({ then: [{ op: 'put', key: 'posts/records/p7', value: '{}' }] });
        return results;
      });
    expect(await postsOf(intercepted(store, { transaction })).deleteMany(range(10).map((n) => `p${n}`))).toBe(10);
  });

  it('are all or nothing within a transaction', async () => {
    const run = (last: number) => store.transaction((tx) => posts.in(tx).insertMany([...range(40), last].map(itemOf)));
    await expect(run(0)).rejects.toMatchObject({ code: 'duplicate' });
    expect(await posts.count()).toBe(0);
    await run(40);
    expect(await store.transaction((tx) => posts.in(tx).deleteMany(['p0', 'p0', 'none']))).toBe(1);
  });

  it('clear leaves only the built indexes, and the entries of a record that was written meanwhile', async () => {
    await posts.insertMany(range(50).map(itemOf));
    await posts.insert('expired', { tags: ['x'] }, { ttl: '1ms' });
    await store.set('posts/records/broken', 'not JSON');
    await expect.poll(() => posts.get('expired')).toBeUndefined();
    const page = async (send: () => Promise<unknown>) => {
      const listed = await send();
      await posts.insert('late', { tags: ['y'] });
      return listed;
    };
    expect(await postsOf(intercepted(store, { page })).clear()).toBe(51);
    expect([await entries(), await idsOf(postsOf(store).by('tag').list())]).toEqual([
      ['posts/multi-index/tags/s:y!late'],
      'late',
    ]);
  });
});
