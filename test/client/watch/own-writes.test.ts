/** A watch sees the writes that its store makes after the call, and the replies to them. */
import { randomUUID } from 'node:crypto';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { Store } from '../../../src/client/connect.ts';
import { bookmark, ok, refusal, startStub, watched } from '../support/stub-node.ts';
import { useTemporaryStore } from '../support/temporary-store.ts';
import { closeAll, errorOf, storeOf, take, toClose } from './watch-stub.ts';

let root: Store;
let store: Store;
useTemporaryStore((opened) => (root = opened));
beforeEach(() => void (store = root.namespace(`${randomUUID()}/`)));
afterEach(closeAll);

const put = { op: 'put', key: 'k', value: '1' } as const;

describe.each(['at once', 'after the write'])('a watch whose loop begins %s', (when) => {
  async function firstAfter<Event>(events: AsyncIterable<Event>, write: () => Promise<unknown>) {
    const taking = when === 'at once' ? take(events, 1) : undefined;
    await write();
    return (await (taking ?? take(events, 1)))[0];
  }

  it.each<[() => Promise<unknown>]>([
    [() => store.set('k', '1')],
    [() => store.increment('k')],
    [() => store.update('k', () => '1')],
    [() => store.batch([put])],
    [() => store.txn({ then: [put] })],
    [() => store.transaction((tx) => tx.set('k', '1'))],
  ])('sees %s', async (write) => {
    await store.set('before', '');
    expect(await firstAfter(store.watch(), write)).toMatchObject({ type: 'put', key: 'k' });
  });

  it('sees a prefix delete, and the end of a lease', async () => {
    const lease = await store.lease({ ttl: '1m' });
    await store.batch([put, { ...put, key: 'leased', lease }]);
    expect(await firstAfter(store.watch(), () => store.deletePrefix('k'))).toMatchObject({ key: 'k' });
    expect(await firstAfter(store.watch({ key: 'leased' }), () => lease.revoke())).toMatchObject({ key: 'leased' });
  });

  it('sees a whole transaction', async () => {
    const events = store.watch({ transactions: true, from: null });
    const event = await firstAfter(events, () => store.txn({ then: [put, { ...put, key: 'l' }] }));
    expect(event?.changes.map(({ key }) => key)).toEqual(['k', 'l']);
  });
});

describe('while a watch cannot start', () => {
  /** The node holds each watch until `accept` is called. */
  async function stalled() {
    const { promise: accepted, resolve } = Promise.withResolvers<undefined>();
    const accept = (): void => resolve(undefined);
    const writes: string[] = [];
    const node = await startStub(({ url, method }) => {
      if (url.pathname === '/v1/watch')
        return (response) => void accepted.then(() => watched([bookmark('c0')])(response));
      if (method !== 'PUT') return refusal('not_found');
      writes.push(url.pathname);
      return ok({ revision: 7, etag: '"1-7"' });
    });
    toClose.push(node);
    const order = () => node.requests.map(({ url }) => url.pathname).filter((path) => /watch|kv/.test(path));
    return { slow: storeOf(node.url, { autoBatch: false }), accept, writes, order };
  }

  it('holds back the writes to its keys, and others only briefly', async () => {
    const { slow, accept, writes } = await stalled();
    slow.watch('a/');
    const own = slow.set('a/1', '');
    await slow.set('b/1', '');
    expect(writes).toEqual(['/v1/kv/b/1']);
    accept();
    await own;
    expect(writes).toHaveLength(2);
  });

  it('starts before a write to other keys, which may cause a reply', async () => {
    const { slow, accept, order } = await stalled();
    slow.watch('replies/');
    accept();
    await slow.set('requests/1', '');
    expect(order()).toEqual(['/v1/watch', '/v1/kv/requests/1']);
  });

  it('does not send a write whose own timeout or signal ends first', async () => {
    const { slow, writes } = await stalled();
    slow.watch({ key: 'a' });
    const late = { code: 'deadline_exceeded', outcome: 'not_applied', retryable: true };
    await expect(slow.set('a', '', { timeoutMs: 20 })).rejects.toMatchObject(late);
    await expect(slow.set('a', '', { timeoutMs: 20, idempotencyKey: 'k' })).rejects.toMatchObject({
      outcome: 'unknown',
    });
    await expect(slow.set('a', '', { signal: AbortSignal.timeout(20) })).rejects.toMatchObject({ code: 'aborted' });
    expect(writes).toEqual([]);
  });

  it('fails the watch at its deadline, and then sends the write', async () => {
    const { slow, accept } = await stalled();
    const events = slow.watch('a/', { timeoutMs: 50 });
    await slow.set('a/1', '');
    accept();
    expect((await errorOf(events)).code).toBe('deadline_exceeded');
  });
});
