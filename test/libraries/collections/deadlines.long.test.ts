/** The timeout and the signal of a collection's call cover all its steps. */
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { collection } from '../../../src/libraries/collections/collection.ts';
import type { CallOptions, Store, Tx } from '../../../src/client/connect.ts';
import { libraryHooks, type TxHooks } from '../../../src/client/library-hooks.ts';
import { all, gate, intercepted } from '../../client/support/intercepted.ts';
import { useTemporaryStore } from '../../client/support/temporary-store.ts';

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
  const index = usersOf(intercepted(store, { get: slow, getMany: slow, page: slow, txn: slow, transaction: slow })).by(
    'email',
  );
  const call = { timeoutMs: 60_000 };
  await (method === 'get' ? index.get('absent', call) : index.page(call));
  // A get that finds nothing also reads a record, to see whether the schema would transform the value.
  expect(timeouts).toHaveLength(method === 'get' ? 4 : 3);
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

type Users = ReturnType<ReturnType<typeof usersOf>['in']>;
type Call = (users: Users, call: CallOptions) => Promise<unknown>;

const changed = { email: 'changed' };
const callsWithSchema = Object.entries<Call>({
  get: (users, call) => users.get('a', call),
  getMany: (users, call) => users.getMany(['a'], call),
  list: (users, call) => all(users.list(call)),
  lookup: (users, call) => users.by('email').get('a', call),
  set: (users, call) => users.set('a', changed, call),
  update: (users, call) => users.update('a', changed, call),
});
const calls = Object.entries<Call>({
  ...Object.fromEntries(callsWithSchema),
  count: (users, call) => users.count(call),
  setMany: (users, call) => users.setMany([{ id: 'a', value: changed }], call),
  delete: (users, call) => users.delete('a', call),
  deleteMany: (users, call) => users.deleteMany(['a'], call),
});

function withSlowReads(tx: Tx, opened: Promise<void>): Tx {
  const get = (send: () => never) => opened.then(send);
  async function* scan(send: () => AsyncIterable<unknown>) {
    yield* await opened.then(send);
  }
  const slow = (reader: object): object => intercepted(reader as never, { get, getMany: get, scan });
  const hooks = Reflect.get(tx, libraryHooks) as TxHooks;
  const read: TxHooks['read'] = (call) => hooks.read((reader) => call(slow(reader)));
  return new Proxy(slow(tx), {
    get: (target, name) => (name === libraryHooks ? { ...hooks, read } : (Reflect.get(target, name) as unknown)),
  }) as Tx;
}

describe.each<[string, () => CallOptions]>([
  ['deadline_exceeded', () => ({ timeoutMs: 20 })],
  ['aborted', () => ({ signal: AbortSignal.timeout(20) })],
])('a call that ends with %s', (code, limit) => {
  it.each(calls)('leaves a transaction whose reads are slow unchanged: %s', async (_, call) => {
    await addUser();
    await store.transaction(async (tx) => {
      const release = gate();
      const users = usersOf(store).in(withSlowReads(tx, release.opened));
      await expect(call(users, limit())).rejects.toMatchObject({ code, outcome: 'not_applied' });
      release.open();
      await users.set('later', { email: 'later' });
    });
    expect(await usersOf(store).get('a')).toEqual({ email: 'a' });
  });

  it.each(callsWithSchema)('does not wait for the schema: %s', async (_, call) => {
    await addUser();
    const schema = z.object({ email: z.string() }).refine(() => gate().opened);
    await expect(call(collection(store, 'users', { schema, indexes }), limit())).rejects.toMatchObject({ code });
  });

  it('does not wait for the function of an update, and drops its late result', async () => {
    await addUser();
    const release = gate();
    const slow = () => release.opened.then(() => changed);
    await expect(usersOf(store).update('a', slow, limit())).rejects.toMatchObject({ code });
    await store.transaction(async (tx) => {
      const users = usersOf(store).in(tx);
      await users.get('a');
      await expect(users.update('a', slow, limit())).rejects.toMatchObject({ code });
      release.open();
      await new Promise(setImmediate);
      await users.update('a', (old) => old);
    });
    expect(await usersOf(store).get('a')).toEqual({ email: 'a' });
  });
});

it.each(calls)('refuses a signal that has aborted already, within a transaction: %s', async (_, call) => {
  await addUser();
  await store.transaction(async (tx) => {
    const calling = call(usersOf(store).in(tx), { signal: AbortSignal.abort() });
    await expect(calling).rejects.toMatchObject({ code: 'aborted' });
  });
  expect(await usersOf(store).get('a')).toEqual({ email: 'a' });
});

it.each<[string, Call]>([
  ['set', (users, call) => users.set('a', changed, call)],
  ['update', (users, call) => users.update('a', () => changed, call)],
  ['delete', (users, call) => users.delete('a', call)],
])('a call that is aborted at any one of its reads never writes later: %s', async (_, call) => {
  await addUser();
  for (let abortAt = 1, isAborted = true; isAborted; abortAt += 1) {
    isAborted = await store.transaction(async (tx) => {
      const controller = new AbortController();
      let reads = 0;
      const get = (send: () => unknown) => {
        if ((reads += 1) === abortAt) controller.abort();
        return send();
      };
      const users = usersOf(store).in(intercepted(tx as never, { get }) as never);
      const [outcome] = await Promise.allSettled([call(users, { signal: controller.signal })]);
      await users.set('later', { email: 'later' });
      return outcome.status === 'rejected';
    });
    expect((await usersOf(store).get('a'))?.email === 'a').toBe(isAborted);
  }
});

async function addUser(): Promise<void> {
  await usersOf(store).buildIndexes();
  await usersOf(store).set('a', { email: 'a' });
}
