/** The timeout and the signal of a collection's call cover all its steps. */
import { expect, it } from 'vitest';
import { z } from 'zod';
import { collection } from '../../src/client/collections/collection.ts';
import type { CallOptions, Store } from '../../src/client/connect.ts';
import { gate, intercepted } from './intercepted.ts';
import { useTemporaryStore } from './temporary-store.ts';

const indexes = { email: { fields: ['email'], unique: true } } as const;
const usersOf = (own: Store) => collection(own, 'users', { schema: z.object({ email: z.string() }), indexes });

let store: Store;
useTemporaryStore((own) => (store = own));

it.each(['get', 'page'])('gives the later requests of a %s only the time that is left', async (method) => {
  await usersOf(store).buildIndexes();
  await usersOf(store).set('a', { email: 'a' });
  const timeouts: number[] = [];
  const slow = async (send: () => never, ...words: unknown[]): Promise<unknown> => {
    timeouts.push(Number((words.at(-1) as CallOptions).timeoutMs));
    const sentAtMs = performance.now();
    await expect.poll(() => performance.now() - sentAtMs).toBeGreaterThan(5);
    return send();
  };
  const index = usersOf(intercepted(store, { get: slow, getMany: slow, page: slow, transaction: slow })).by('email');
  const call = { timeoutMs: 60_000 };
  await (method === 'get' ? index.get('absent', call) : index.page(call));
  expect(timeouts).toHaveLength(3);
  expect(timeouts).toEqual([...new Set(timeouts)].sort((one, other) => other - one));
});

it('stops waiting for the function of an update when its signal aborts', async () => {
  await store.transaction(async (tx) => {
    const users = usersOf(store).in(tx);
    const release = gate();
    const updating = users.upsert('b', () => release.opened.then(() => ({ email: 'b' })));
    const deleting = users.delete('b', { signal: AbortSignal.abort(), timeoutMs: 5000 });
    await expect(deleting).rejects.toMatchObject({ code: 'aborted' });
    release.open();
    await updating;
  });
});
