/** A collection treats its callers as the store does: in watches, in shared loaders, and in reads that nothing awaits. */
import { randomUUID } from 'node:crypto';
import DataLoader from 'dataloader';
import { beforeAll, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { collection } from '../../../src/libraries/collections/collection.ts';
import type { Store } from '../../../src/client/connect.ts';
import { all, gate } from '../../client/support/intercepted.ts';
import { useTemporaryStore } from '../../client/support/temporary-store.ts';

const schema = z.object({ email: z.string(), team: z.string() });
const indexes = { email: { fields: ['email'], unique: true }, team: { fields: ['team'] } } as const;
const usersOf = (own: Store) => collection(own, 'users', { schema, indexes });
const ada = { email: 'a', team: 'red' };

let store: Store;
let users: ReturnType<typeof usersOf>;
useTemporaryStore((own) => (store = own));

type Read = (records: ReturnType<typeof users.in>) => Promise<unknown>;
const reads: [string, Read][] = [
  ['get', (records) => records.get('ada')],
  ['get with a timeout', (records) => records.get('ada', { timeoutMs: 30_000 })],
  ['getMany', (records) => records.getMany(['ada'])],
  ['getRaw', async (records) => (await records.getRaw('ada'))?.text()],
  ['count', (records) => records.count({ startsWith: 'ada' })],
  ['get of a unique index', (records) => records.by('email').get('a')],
  ['get of a missing unique value', (records) => records.by('email').get('none')],
  ['get of an index', (records) => records.by('team').get('red')],
  ['count of an index', (records) => records.by('team').count({ equals: 'red' })],
];

describe('a collection', () => {
  beforeAll(async () => {
    users = usersOf(store);
    await users.buildIndexes();
    await users.insert('ada', ada);
  });

  it.each([{}, { from: null }])('is watched from the call with %j, even if the loop starts later', async (options) => {
    const id = randomUUID();
    const events = users.watch({ ...options, signal: AbortSignal.timeout(3000) })[Symbol.asyncIterator]();
    await users.insert(id, { email: id, team: 'blue' });
    expect((await events.next()).value).toMatchObject({ type: 'put', id });
    await events.return?.();
  });

  it.each<[string, Read]>([...reads, ['list', (records) => all(records.by('team').list({ equals: 'red' }))]])(
    'serves %s to the other callers of a loader that a transaction has started, and fails only that',
    async (_, read) => {
      const loader = new DataLoader((keys: readonly number[]) => Promise.all(keys.map(() => read(users))));
      const started = gate();
      const other = started.opened.then(() => loader.load(1));
      const transaction = store.transaction(async (tx) => {
        const loading = loader.load(1);
        started.open();
        await loading;
        tx.set('loaded', '');
      });
      await expect(transaction).rejects.toThrow('users.in(tx)');
      expect([await other, await store.has('loaded')]).toEqual([await read(users), false]);
    },
  );

  describe.each(reads.with(3, ['getRaw', (records) => records.getRaw('ada')]))(
    'with %s in a transaction',
    (_, read) => {
      it('commits if nothing awaits the read, whatever becomes of the record', async () => {
        let runs = 0;
        await store.transaction(async (tx) => {
          runs += 1;
          void read(users.in(tx));
          tx.set('first', '');
        });
        await store.transaction(async (tx) => {
          runs += 1;
          void read(users.in(tx));
          await store.outsideTransaction(() => read(users).then(() => users.set('ada', ada)));
          tx.set('second', '');
        });
        expect(runs).toBe(2);
      });

      it('fails if other work still awaits the read', async () => {
        const transaction = store.transaction(async (tx) => {
          void read(users.in(tx)).then(() => tx.set('late', ''));
        });
        await expect(transaction).rejects.toMatchObject({ code: 'invalid_argument' });
        expect(await store.has('late')).toBe(false);
      });
    },
  );

  it.each(reads.filter(([name]) => !name.includes('missing')))('validates %s once it is awaited', async (_, read) => {
    let runs = 0;
    await store.transaction(async (tx) => {
      const reading = read(users.in(tx));
      await tx.get('other');
      await reading;
      if ((runs += 1) === 1) await store.outsideTransaction(() => users.delete('ada'));
      tx.set('validated', '');
    });
    await users.insert('ada', ada);
    expect(runs).toBe(2);
  });
});
