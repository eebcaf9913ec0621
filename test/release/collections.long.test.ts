/** An application of the newest release and one of today share a collection, as they do during a deployment. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { z } from 'zod';
import { collection } from '../../src/libraries/collections/collection.ts';
import { connect, type Store } from '../../src/client/connect.ts';
import { startTimeoutMs, type startCluster, type TestCluster } from '../start-cluster.ts';
import { all } from '../client/support/intercepted.ts';
import { load } from './support/builds.js';
import { expectAgreement, indexes, schema, sizeCounts, sizedAlbums, sizeOptions } from './support/collections.ts';
import { albumRecords, albumsDefinition } from './support/record-libraries.js';
import { bothBuilds, useRelease } from './support/upgrade.ts';

const release = useRelease();
const range = (length: number) => Array.from({ length }, (_, n) => n);

interface Applications {
  /** The stores of both builds, in a namespace of the test. */
  stores: { old: Store; current: Store };
  oldCollection: typeof collection;
}

/** Starts a node of `build` for the calling suite. Returns a function for its tests to call. */
function useApplications(build: string): () => Applications {
  let cluster: TestCluster;
  let roots: Applications['stores'];
  let stores: Applications['stores'];
  let oldCollection: typeof collection;
  beforeAll(async () => {
    const testing = (await load(build, 'testing/cluster.js')) as { startCluster: typeof startCluster };
    const client = (await load(release, 'client/connect.js')) as { connect: typeof connect };
    const library = (await load(release, 'libraries/collections/collection.js')) as { collection: typeof collection };
    oldCollection = library.collection;
    cluster = await testing.startCluster({ nodes: 1, partitions: 4, timeoutMs: startTimeoutMs });
    const { url } = cluster.nodes[0]!;
    roots = { old: client.connect(url, { timeoutMs: 30_000 }), current: connect(url, { timeoutMs: 30_000 }) };
  });
  afterAll(async () => {
    await Promise.all([roots.old.close(), roots.current.close()]);
    await cluster.close();
  });
  beforeEach(({ task }) => {
    const prefix = `${task.id}/`;
    stores = { old: roots.old.namespace(prefix), current: roots.current.namespace(prefix) };
  });
  return () => ({ stores, oldCollection });
}

const album = { tags: ['js'], likes: ['a', 'b'], tracks: [{ length: 200 }], comments: [{ replies: ['c'] }] };

async function fillSizes({ stores, oldCollection }: Applications) {
  const old = oldCollection(stores.old, 'albums', sizeOptions);
  await old.buildIndexes();
  await old.insert('a', { tags: [], likes: [], tracks: [], comments: [] });
  await old.insert('b', album);
  return { old, current: sizedAlbums(stores.current) };
}

describe.each(bothBuilds)('on a $name node', ({ build }) => {
  const applications = useApplications(build);

  test('both build, write and look up at once, and a unique value has one owner', async () => {
    const { stores, oldCollection } = applications();
    const plain = collection(stores.current, 'users', { schema });
    await Promise.all(range(250).map((n) => plain.insert(`u${n}`, { email: `e${n}`, team: 'red' })));
    const both = [
      oldCollection(stores.old, 'users', { schema, indexes }),
      collection(stores.current, 'users', { schema, indexes }),
    ];
    const write = (n: number) => {
      const users = both[n % 2]!;
      return n % 3 === 0 ? users.delete(`u${n}`) : users.update(`u${n}`, { email: `new${n}`, team: 'blue' });
    };
    await Promise.all([...both.map((users) => users.buildIndexes()), ...range(30).map(write)]);

    const claims = await Promise.allSettled(
      range(10).map((n) => both[n % 2]!.insert(`c${n}`, { email: 'one', team: 'x' })),
    );
    expect(claims.filter(({ status }) => status === 'fulfilled')).toHaveLength(1);
    for (const users of both) expect(await users.by('team').count({ equals: 'blue' })).toBe(20);
    await expectAgreement(stores.current);
  });

  test('a writer of today maintains the indexes that the release has built, until the release drops them', async () => {
    const { stores, oldCollection } = applications();
    const old = oldCollection(stores.old, 'users', { schema, indexes });
    const plain = collection(stores.current, 'users', { schema });
    await old.buildIndexes();
    await old.insert('ada', { email: 'a', team: 'red' });
    await plain.insert('bob', { email: 'b', team: 'red' });
    await expect(plain.insert('cy', { email: 'a', team: 'red' })).rejects.toMatchObject({ code: 'duplicate' });
    await expectAgreement(stores.current);
    await old.dropIndex(indexes.email);
    await plain.insert('cy', { email: 'a', team: 'red' });
  });

  test.each(['old', 'current'] as const)(
    'a build by the %s application covers what the release wrote after an index was declared',
    async (builder) => {
      const { stores, oldCollection } = applications();
      const plain = oldCollection(stores.old, 'users', { schema });
      const old = oldCollection(stores.old, 'users', { schema, indexes });
      const current = collection(stores.current, 'users', { schema, indexes });
      await plain.insert('ada', { email: 'a', team: 'red' });
      await expect(current.insert('bob', { email: 'a', team: 'red' })).rejects.toMatchObject({ code: 'duplicate' });
      await plain.insert('cy', { email: 'c', team: 'red' });
      await expect(old.by('email').get('a')).rejects.toMatchObject({ code: 'index_not_built' });
      await { old, current }[builder].buildIndexes();
      await expectAgreement(stores.current);
    },
  );

  test('a collection of the release finds records without a later field, beside it and after an upgrade', async () => {
    const { stores, oldCollection } = applications();
    const both = {
      nick: { fields: ['team', 'profile.nick'] },
      late: { fields: ['team', 'profile.nick'], unique: true },
    } as const;
    const old = oldCollection(stores.old, 'users', { schema, indexes: { nick: both.nick } });
    const current = collection(stores.current, 'users', { schema, indexes: both });
    await old.buildIndexes();
    await old.insert('ada', { email: 'a', team: 'red', profile: { nick: 'a' } });
    await current.buildIndexes();
    await current.insertMany(['bob', 'cy'].map((id) => ({ id, value: { email: id, team: 'red' } })));
    await old.set('ada', { email: 'a', team: 'red' });
    await old.update('bob', { profile: { nick: 'b' } });
    await current.repairIndexes();
    await old.delete('cy');
    const found = () =>
      Promise.all((['nick', 'late'] as const).map((name) => all(current.by(name).list({ equals: 'red' }))));
    const expected = Array(2).fill([{ id: 'ada' }, { id: 'bob' }]);
    expect(await found()).toMatchObject(expected);
    expect(await old.by('nick').count({ equals: 'red' })).toBe(1);

    await current.upgradeIndexes();
    expect(await found()).toMatchObject(expected);
    expect([await stores.current.count('users/index/'), await stores.current.count('users/unique/')]).toEqual([2, 2]);
  });

  test('a writer of today follows the builds of the release in a collection that the release has begun', async () => {
    const { stores, oldCollection } = applications();
    await oldCollection(stores.old, 'users', { schema }).insert('ada', { email: 'a', team: 'red' });
    const plain = collection(stores.current, 'users', { schema });
    await plain.insert('bob', { email: 'b', team: 'red' });
    await collection(stores.current, 'users', { schema, indexes: { team: indexes.team } }).buildIndexes();
    await oldCollection(stores.old, 'users', { schema, indexes }).buildIndexes();
    await expect(plain.insert('cy', { email: 'a', team: 'red' })).rejects.toMatchObject({ code: 'duplicate' });
    await expectAgreement(stores.current);
  });

  test('the release maintains the indexes of a new collection, and one that it builds there is built again', async () => {
    const { stores, oldCollection } = applications();
    const teams = collection(stores.current, 'users', { schema, indexes: { team: indexes.team } });
    await teams.buildIndexes();
    const old = oldCollection(stores.old, 'users', { schema, indexes: { email: indexes.email } });
    await old.buildIndexes();
    await old.insert('ada', { email: 'a', team: 'red' });
    await teams.insert('bob', { email: 'b', team: 'red' });
    await collection(stores.current, 'users', { schema, indexes }).buildIndexes();
    await expectAgreement(stores.current);
  });

  test('an index on a field whose name has a dot keeps working without a build', async () => {
    const { stores, oldCollection } = applications();
    const options = { schema: z.object({ 'a.b': z.string() }), indexes: { ab: { fields: ['a.b'] } } } as const;
    const old = oldCollection(stores.old, 'dots', options);
    await old.buildIndexes();
    await old.insert('old', { 'a.b': 'x' });
    const current = collection(stores.current, 'dots', options);
    await current.insert('new', { 'a.b': 'x' });
    for (const dots of [old, current]) expect(await dots.by('ab').count({ equals: 'x' })).toBe(2);
  });

  test('both maintain nested and array indexes, and a repair corrects the lengths', async () => {
    const { stores, oldCollection } = applications();
    const old = oldCollection(stores.old, 'albums', albumsDefinition);
    const current = collection(stores.current, 'albums', albumsDefinition);
    for (const albums of [old, current, old]) await albums.buildIndexes();
    await old.insert('single', albumRecords.single);
    await current.insert('double', albumRecords.double);
    await old.update('double', { tags: ['live'] });
    await current.update('single', { tags: ['live'] });
    for (const albums of [old, current]) {
      expect([
        await albums.by('tag').count({ equals: 'jazz' }),
        await albums.by('tag').count({ equals: 'live' }),
      ]).toEqual([0, 2]);
      expect(await albums.by('tagCount').count({ equals: 1 })).toBe(2);
      expect([await albums.by('code').get('S-1'), await albums.by('title').get('Two')]).toMatchObject([
        { id: 'single' },
        { id: 'double' },
      ]);
    }

    await current.repairIndexes();
    const counts = [1, 2, 200, 300].map((equals) => current.by('trackLength').count({ equals }));
    expect(await Promise.all(counts)).toEqual([0, 0, 2, 1]);
  });

  test('indexes on the size of an array give the same results in both, before and after a build', async () => {
    const { old, current } = await fillSizes(applications());
    for (const albums of [old, current]) expect(await Promise.all(sizeCounts(albums))).toEqual([1, 1, 1]);
    await current.buildIndexes();
    await current.insert('c', album);
    for (const albums of [old, current]) expect(await Promise.all(sizeCounts(albums))).toEqual([2, 2, 2]);
  });
});
