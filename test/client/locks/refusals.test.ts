/** What a lock or an election says when it is refused. */
import { afterEach, describe, expect, it } from 'vitest';
import { problem } from '../../../src/api/errors.ts';
import type { Lock, Store } from '../../../src/client/connect.ts';
import { ok, refusal, startStub } from '../support/stub-node.ts';
import { useTemporaryStore } from '../support/temporary-store.ts';
import { closeAll, storeOf, toClose } from '../watch/watch-stub.ts';

afterEach(closeAll);

describe('a token that lacks a grant', () => {
  const outsideGrants = 'The token may not read this whole range. Use a prefix that it has.';

  /** The node grants leases, and refuses everything else. */
  async function refusedWith(detail: string): Promise<Store> {
    const body = JSON.stringify(problem({ code: 'forbidden', detail, requestId: 'r1' }));
    const node = await startStub(({ url }) =>
      url.pathname.startsWith('/v1/leases') ? ok({ id: '1-1', ttlMs: 60_000 }) : { ...refusal('forbidden'), body },
    );
    const store = storeOf(node.url, { timeoutMs: 30_000 });
    toClose.push(node);
    return store.namespace('shop/');
  }

  const contend = 'read and write on the prefix "locks/{shop/a}/"';
  const see = 'read on the prefix "locks/{shop/a}/"';
  it.each<[string, string, (store: Store) => Promise<unknown>]>([
    ['lock', contend, (store) => store.lock('a')],
    ['tryLock', contend, (store) => store.tryLock('a')],
    ['withLock', contend, (store) => store.withLock('a', () => undefined)],
    ['campaign', contend, (store) => store.election('a').campaign()],
    ['leader', see, (store) => store.election('a').leader()],
    ['observe', see, (store) => store.election('a').observe()[Symbol.asyncIterator]().next()],
    ['locks.get', see, (store) => store.locks.get('a')],
    ['locks.list', 'read on the prefix "locks/{shop/a"', (store) => store.locks.list({ prefix: 'a' })],
  ])('learns from %s that it needs %s', async (_, grant, call) => {
    await expect(call(await refusedWith(outsideGrants))).rejects.toMatchObject({
      ...{ code: 'forbidden', status: 403, requestId: 'r1', outcome: 'not_applied' },
      message: expect.stringContaining(grant) as string,
    });
  });

  it('keeps a refusal that has another reason', async () => {
    const store = await refusedWith('This token may only take backups.');
    await expect(store.lock('a')).rejects.toThrow('may only take backups');
  });
});

describe("inside a transaction's function", () => {
  let store: Store;
  useTemporaryStore((opened) => (store = opened));

  it.each<[string, (lock: Lock) => Promise<unknown>]>([
    ['lock.set', (lock) => lock.set('k', 'v')],
    ['lock.txn', (lock) => lock.txn({ then: [{ op: 'put', key: 'k', value: 'v' }] })],
    ['lock.transaction', (lock) => lock.transaction((tx) => tx.set('k', 'v'))],
  ])('%s is refused, unless it is made outside on purpose', async (_, write) => {
    await store.delete('k');
    await store.withLock('a', async (lock) => {
      await expect(store.transaction(() => write(lock))).rejects.toMatchObject({ code: 'invalid_argument' });
      await expect(lock.transaction(() => write(lock))).rejects.toMatchObject({ code: 'invalid_argument' });
      expect(await store.has('k')).toBe(false);
      await store.transaction(() => store.outsideTransaction(() => write(lock)));
      expect(await store.has('k')).toBe(true);
    });
  });
});
