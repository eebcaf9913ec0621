/**
 * The libraries continue with keys that only a release could write, because of a fault or an input that is now refused.
 * Each `library-keys.ndjson` holds all keys that the libraries of its release stored for the case that a test names.
 */
import { randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { z } from 'zod';
import { collection } from '../../src/libraries/collections/collection.ts';
import type { SetOptions, Store } from '../../src/client/connect.ts';
import { queue } from '../../src/libraries/queue/queue.ts';
import { work } from '../libraries/queue/queue-workers.ts';
import { all, intercepted } from '../client/support/intercepted.ts';
import { useTemporaryStore } from '../client/support/temporary-store.ts';
import { recordedFile } from './support/builds.js';
import { expectAgreement, indexes, schema, sizeCounts, sizedAlbums } from './support/collections.ts';

let root: Store;
useTemporaryStore((own) => (root = own));

/** Returns a new namespace that holds the recorded keys. */
async function withKeysOf(commit: string): Promise<Store> {
  const store = root.namespace(`${randomUUID()}/`);
  const lines = readFileSync(recordedFile(commit, 'library-keys.ndjson'), 'utf8').trimEnd().split('\n');
  const records = lines.map((line) => JSON.parse(line) as { key: string; value: string } & SetOptions);
  await Promise.all(records.map(({ key, value, ...options }) => store.set(key, value, options)));
  return store;
}

describe('1d702b92, which had no paths and repaired no index', () => {
  test('a build removes the entries that a writer without indexes left, and keeps the right ones', async () => {
    const store = await withKeysOf('1d702b92');
    const txn = async (send: () => unknown) => {
      const result = await send();
      expect(await store.getJson('users/unique/email/s:ada!')).toBe('ada');
      return result;
    };
    await collection(intercepted(store, { txn }), 'users', { schema, indexes }).buildIndexes();
    await expectAgreement(store);
  });

  test('a nested index that it left empty is refused until it is built again', async () => {
    const options = { schema, indexes: { nick: { fields: ['profile.nick'], unique: true } } } as const;
    const members = collection(await withKeysOf('1d702b92'), 'members', options);
    await expect(members.by('nick').get('same')).rejects.toMatchObject({ code: 'index_not_built' });
    await expect(members.buildIndexes()).rejects.toMatchObject({ code: 'duplicate' });
    await members.delete('bob');
    await members.buildIndexes();
    expect(await members.by('nick').get('same')).toMatchObject({ id: 'cy' });
  });

  test('an index on a field whose name has a dot works without a build', async () => {
    const options = { schema: z.object({ 'a.b': z.string() }), indexes: { ab: { fields: ['a.b'] } } } as const;
    const dots = collection(await withKeysOf('1d702b92'), 'dots', options);
    await dots.insert('new', { 'a.b': 'x' });
    expect(await dots.by('ab').count({ equals: 'x' })).toBe(2);
  });
});

describe('indexes on the size of an array', () => {
  test('of 11f499e6 give the same results before and after a build', async () => {
    const albums = sizedAlbums(await withKeysOf('11f499e6'));
    expect(await Promise.all(sizeCounts(albums))).toEqual([1, 1, 1]);
    await albums.buildIndexes();
    expect(await Promise.all(sizeCounts(albums))).toEqual([1, 1, 1]);
  });

  test('of 2c9f3268, which omitted records, are refused until a build', async () => {
    const albums = sizedAlbums(await withKeysOf('2c9f3268'));
    const refusals = Array.from({ length: 3 }, () => ({ reason: { code: 'index_not_built' } }));
    expect(await Promise.allSettled(sizeCounts(albums))).toMatchObject(refusals);
    await albums.buildIndexes();
    expect(await Promise.all(sizeCounts(albums))).toEqual([1, 1, 1]);
  });
});

describe('df280dc3', () => {
  test('a namespace without a separator keeps its keys, collections and queues', async () => {
    const store = await withKeysOf('df280dc3');
    expect(() => store.namespace('tenant1')).toThrow('overlapping');
    const tenant = store.namespace('tenant1', { overlapping: true });
    expect((await tenant.getMany(['/plan', 'owner'])).map((entry) => entry?.text())).toEqual(['pro', 'ada']);

    const users = collection(tenant, 'users', { schema, indexes });
    expect(await users.by('email').get('ada@example.com')).toMatchObject({ id: 'ada' });
    const twin = users.insert('twin', { email: 'ada@example.com', team: 'red' });
    await expect(twin).rejects.toMatchObject({ code: 'duplicate' });
    await users.insert('bob', { email: 'bob@example.com', team: 'red' });
    await expectAgreement(tenant);

    const { runs, started } = work(queue<string>(tenant, 'mail'), () => undefined);
    await started();
    expect(runs).toMatchObject([{ id: 'welcome' }]);
  });

  test('schedules in the time zone BST keep running, at the times that the release meant by it', async () => {
    const jobs = queue<string>(await withKeysOf('df280dc3'), 'scheduled');
    const { runs, worker } = work(jobs, () => undefined);
    await expect.poll(() => runs.filter(({ data }) => data === 'often').length).toBeGreaterThan(1);
    await worker.stop();

    const schedules = await jobs.schedules();
    expect(schedules).toMatchObject([
      { name: 'daily', cron: '0 9 * * *', timeZone: 'BST' },
      { name: 'often', timeZone: 'BST' },
    ]);
    // The release read BST as the time of Bangladesh.
    expect(schedules[0]!.nextAt.getUTCHours()).toBe(3);
  });

  test('records that share a value of an unbuilt unique index can be read and corrected', async () => {
    const users = collection(await withKeysOf('df280dc3'), 'unbuilt', { schema, indexes });
    expect(await all(users.list())).toMatchObject([{ id: 'ada' }, { id: 'twin' }]);
    await expect(users.buildIndexes()).rejects.toMatchObject({ code: 'duplicate' });
    await users.update('twin', { email: 'twin@example.com' });
    await users.buildIndexes();
    expect(await users.by('email').get('ada@example.com')).toMatchObject({ id: 'ada' });
  });

  test('a record that a unique index on a nested array omitted can be read, and indexed by its elements', async () => {
    const store = await withKeysOf('df280dc3');
    const schema = z.object({ contact: z.object({ emails: z.array(z.string()) }) });
    expect(await collection(store, 'contacts', { schema }).get('ada')).toBeDefined();
    const emails = { fields: ['contact.emails'], unique: true, multiEntry: true } as const;
    const contacts = collection(store, 'contacts', { schema, indexes: { emails } });
    await contacts.buildIndexes();
    expect(await contacts.by('emails').get('ada@example.org')).toMatchObject({ id: 'ada' });
  });
});
