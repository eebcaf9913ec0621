/** Collections beside the earlier releases. */
import { describe, expect, test } from 'vitest';
import { collection } from '../../src/client/collections/collection.ts';
import { intercepted } from '../client/support/intercepted.ts';
import { releasesBetweenFrom } from './support/builds.js';
import {
  expectAgreement,
  fillSizes,
  indexes,
  schema,
  sizeCounts,
  sizeOptions,
  testIndexes,
  testNestedIndexes,
  testSizeIndexes,
  useNode,
  useOld,
} from './support/mixed-collections.ts';

const url = useNode();

describe.each(releasesBetweenFrom('1d702b92'))('%s', (commit) => testIndexes(useOld(commit, url)));

describe('1d702b92, which has no paths and repairs no index', () => {
  const applications = useOld('1d702b92', url);

  test("today's build corrects what the old build left, and the old application keeps its lookups", async () => {
    const { stores, oldCollection } = applications();
    const old = oldCollection(stores.old, 'users', { schema, indexes });
    const older = oldCollection(stores.old, 'users', { schema });
    for (const id of ['ada', 'bob']) await old.insert(id, { email: id, team: 'red' });
    await older.update('ada', { team: 'blue' });
    await older.delete('bob');
    await old.buildIndexes();
    expect(await old.by('team').count({ equals: 'red' })).toBe(2);

    const txn = async (send: () => unknown) => {
      const result = await send();
      expect(await oldCollection(stores.old, 'users', { schema, indexes }).by('email').get('ada')).toMatchObject({
        id: 'ada',
      });
      return result;
    };
    await collection(intercepted(stores.current, { txn }), 'users', { schema, indexes }).buildIndexes();
    expect(await old.by('team').count({ equals: 'red' })).toBe(0);
    await expectAgreement(stores.current);
  });

  test('a nested index that the old build left empty is refused until it is built again', async () => {
    const { stores, oldCollection } = applications();
    const options = { schema, indexes: { nick: { fields: ['profile.nick'], unique: true } } } as const;
    const old = oldCollection(stores.old, 'users', options);
    await old.buildIndexes();
    await old.insert('ada', { email: 'a', team: 'red' });
    for (const id of ['bob', 'cy']) await old.insert(id, { email: id, team: 'red', profile: { nick: 'same' } });

    const users = collection(stores.current, 'users', options);
    await expect(users.by('nick').get('same')).rejects.toMatchObject({ code: 'index_not_built' });
    await expect(users.buildIndexes()).rejects.toMatchObject({ code: 'duplicate' });
    await users.delete('bob');
    await users.buildIndexes();
    expect(await users.by('nick').get('same')).toMatchObject({ id: 'cy' });
  });
});

describe('11f499e6, which indexes the length of an array in place of the lengths of its elements', () => {
  const applications = useOld('11f499e6', url);
  testNestedIndexes(applications);
  testSizeIndexes(applications);
});

describe('2c9f3268, which omits records from indexes on the size of an array', () => {
  const applications = useOld('2c9f3268', url);

  test('they are refused until a build, which only an old repair undoes', async () => {
    const { old, current } = await fillSizes(applications());
    const declared = () => collection(applications().stores.current, 'albums', sizeOptions);
    const refusals = Array.from({ length: 3 }, () => ({ reason: { code: 'index_not_built' } }));
    expect(await Promise.allSettled(sizeCounts(current))).toMatchObject(refusals);
    for (const albums of [current, old]) await albums.buildIndexes();
    expect(await Promise.all(sizeCounts(declared()))).toEqual([1, 1, 1]);
    await old.repairIndexes();
    expect(await Promise.allSettled(sizeCounts(declared()))).toMatchObject(refusals);
  });
});
