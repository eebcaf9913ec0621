/** Leases, locks and elections through the client, against three real nodes or an embedded store. */
import { once } from 'node:events';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { connect, type LockHolder, type Store } from '../../../src/client/connect.ts';
import { clusterOnly, useStore } from '../support/store-setup.ts';
import { closeAll, storeOf } from '../watch/watch-stub.ts';

const waitLimits = { timeout: 60_000, interval: 20 };
const ttl = '1m';
let store: Store;
const setup = useStore({ partitions: 3, clientPerTest: true }, (current) => (store = current));
afterEach(closeAll);

const waiters = (name: string, count: number) =>
  vi.waitUntil(async () => (await store.locks.get(name)).waiters === count, waitLimits);
const breakLock = async (name: string) => store.leases.revoke((await store.locks.get(name)).holder!.lease);

describe('a lease', () => {
  it('takes the keys of every kind of write with it', async () => {
    const app = store.namespace('app/');
    const lease = await app.lease({ ttl, near: 'set' });
    await app.set('set', 'v', { lease });
    await app.setJson('json', 1, { lease: lease.id });
    await app.update('update', () => 'v', { lease });
    await app.batch([{ op: 'put', key: 'batch', value: 'v', lease }]);
    await app.txn({ then: [{ op: 'put', key: 'txn', value: 'v', lease }] });
    // Enough to be batched automatically.
    const many = Array.from({ length: 100 }, (_, n) => `many/${n}`);
    await Promise.all(many.map((key) => app.set(key, 'v', { lease })));
    await store.set('outside', 'v', { lease });
    await app.set('detached', 'v', { lease });
    await app.set('detached', 'stays');

    const keys = ['set', 'json', 'update', 'batch', 'txn', ...many];
    const info = await app.leases.get(lease.id, { keys: true });
    expect(info).toMatchObject({ id: lease.id, ttlMs: 60_000 });
    expect(info?.keys?.toSorted()).toEqual(keys.toSorted());
    await lease.revoke();
    expect(lease.signal.reason).toMatchObject({ code: 'closed' });
    expect((await app.getMany([...keys, 'detached'])).flatMap((entry) => entry?.text() ?? [])).toEqual(['stays']);
    const refused = await Promise.allSettled(many.map((key) => app.set(key, 'v', { lease })));
    expect(refused).toMatchObject(many.map(() => ({ reason: { code: 'lease_not_found', outcome: 'not_applied' } })));
  });

  it('can be managed by id', async () => {
    const { id } = await store.leases.grant({ ttl: 60 });
    expect(await store.leases.keepAlive(id)).toEqual({ id, ttlMs: 60_000 });
    expect((await store.leases.list()).map((lease) => lease.id)).toContain(id);
    (await store.leases.resume(id)).abandon();
    expect(await store.leases.revoke(id)).toEqual({ revoked: true });
    expect(await store.leases.revoke(id)).toEqual({ revoked: false });
    expect(await store.leases.get(id)).toBeUndefined();
    await expect(store.leases.resume(id)).rejects.toMatchObject({ code: 'lease_not_found' });
    await expect(store.lease({ ttl: '500ms' })).rejects.toMatchObject({ code: 'invalid_ttl' });
  });

  clusterOnly.it('ends when its store closes, as does a lock', async () => {
    const other = connect(setup.cluster.nodes[1]!.url);
    await other.set('closing', 'v', { lease: await other.lease({ ttl }) });
    await other.lock('closing', { ttl });
    await other.close();
    expect(await store.get('closing')).toBeUndefined();
    expect((await store.locks.get('closing')).holder).toBeUndefined();
  });
});

describe('a lock', () => {
  clusterOnly.it('serves waiters in order, even if they outnumber the connections', async () => {
    const narrow = storeOf(setup.cluster.nodes[0]!.url, { connectionsPerNode: 1 });
    const first = await narrow.lock('fifo', { ttl });
    const turns: [number, number][] = [];
    const waiting = [];
    for (const n of [0, 1, 2, 3]) {
      waiting.push(narrow.withLock('fifo', { ttl }, ({ token }) => turns.push([n, token])));
      await waiters('fifo', n + 1);
    }
    await first.release();
    await Promise.all(waiting);
    expect(turns.map(([n]) => n)).toEqual([0, 1, 2, 3]);
    expect(turns.filter(([, token], i) => token <= (turns[i - 1]?.[1] ?? first.token))).toEqual([]);
  });

  it('leaves no waiter behind after a try, a timeout or an abort', async () => {
    const name = 'busy/ü ?#%..';
    const lock = await store.lock(name, { ttl, value: 'me' });
    expect(await store.tryLock(name, { ttl })).toBeUndefined();
    await expect(store.lock(name, { ttl, timeoutMs: 50 })).rejects.toMatchObject({ code: 'lock_held' });
    expect(await store.locks.list()).toMatchObject([{ name, holder: { token: lock.token, value: 'me' }, waiters: 0 }]);
    const stop = new AbortController();
    const waiting = store.lock(name, { ttl, signal: stop.signal });
    await waiters(name, 1);
    stop.abort('why');
    await expect(waiting).rejects.toMatchObject({ code: 'aborted', cause: 'why' });
    await waiters(name, 0);
    await expect(lock.release({ dryRun: true } as never)).rejects.toMatchObject({ code: 'invalid_argument' });
    await lock.release();
    await lock.release();
    expect(await store.tryLock(name, { ttl })).toBeDefined();
  });

  it('times out for more waiters than keep a request open', async () => {
    await store.lock('crowd', { ttl });
    const waiting = Array.from({ length: 30 }, () => store.lock('crowd', { ttl, timeoutMs: 3500 }));
    expect(await Promise.allSettled(waiting)).toMatchObject(waiting.map(() => ({ reason: { code: 'lock_held' } })));
    await waiters('crowd', 0);
  });

  it('reuses leases within a burst of different locks', async () => {
    const leaseOf = (n: number) => store.withLock(`burst/${n}`, { ttl }, ({ key }) => key.split('}')[1]);
    const leases = await Promise.all(Array.from({ length: 150 }, (_, n) => leaseOf(n)));
    expect(new Set(leases).size).toBeLessThan(leases.length);
  });

  it('reaches a standby that waits for many locks, and its observers', async () => {
    const app = store.namespace('standby/');
    const names = Array.from({ length: 50 }, (_, n) => `é${n}`);
    const held = await Promise.all(names.map((name) => app.lock(name, { ttl })));
    const observers = names.map((name) => app.election(name).observe()[Symbol.asyncIterator]());
    const tokens = () =>
      Promise.all(observers.map(async (leaders) => ((await leaders.next()).value as LockHolder).token));
    expect(await tokens()).toEqual(held.map(({ token }) => token));
    const taken = Promise.all(names.map((name) => app.lock(name, { ttl })));
    await vi.waitUntil(async () => (await app.locks.list()).every((lock) => lock.waiters === 1), waitLimits);
    await Promise.all(held.map((lock) => lock.release()));
    expect(await tokens()).toEqual((await taken).map(({ token }) => token));
    for (const leaders of observers) await leaders.return?.();
  });

  it('is released when the function throws', async () => {
    await expect(store.withLock('throws', () => Promise.reject(new Error('mine')))).rejects.toThrow('mine');
    expect((await store.locks.get('throws')).holder).toBeUndefined();
  });

  it('fences writes, also in a namespace', async () => {
    const app = store.namespace('app/');
    const lock = await app.lock('fence', { ttl });
    const key = `${lock.tag}/n`;
    expect(await app.locks.list()).toMatchObject([{ name: 'fence' }]);
    expect(await lock.set(key, '1')).toMatchObject({ created: true });
    const put = { op: 'put', key, value: '2' } as const;
    const failed = await lock.txn({ compare: [{ key, value: '0' }], then: [put], else: [{ op: 'get', key }] });
    expect(failed).toMatchObject({ succeeded: false, results: [{ type: 'get' }] });
    await expect(lock.txn({ else: [put] })).rejects.toThrow('else may only read');
    await expect(lock.set(key, '2', { ifMatch: '*' } as never)).rejects.toThrow('call lock.txn');
    const scattered = Array.from({ length: 20 }, (_, n) => ({ ...put, key: `k${n}` }));
    expect(await lock.txn({ then: scattered })).toMatchObject({ succeeded: true });

    await breakLock('app/fence');
    // Both are sent before either fails, so the cluster refuses them, not the client.
    const stale = [lock.set(key, '2'), lock.txn({ then: scattered.map((one) => ({ ...one, value: 'stale' })) })];
    const lost = { reason: { code: 'lock_lost', outcome: 'not_applied' } };
    expect(await Promise.allSettled(stale)).toMatchObject([lost, lost]);
    expect((await app.getMany(scattered.map((one) => one.key))).map((entry) => entry?.text())).not.toContain('stale');
    expect(lock.signal.reason).toMatchObject({ code: 'lock_lost' });
    expect((await app.get(key))?.text()).toBe('1');
    await lock.release();
  });

  it('fails withLock if only the release finds it broken, and can be taken again', async () => {
    await store.withLock('broken', { ttl }, () => undefined);
    const broken = store.withLock('broken', { ttl }, () => breakLock('broken'));
    await expect(broken).rejects.toMatchObject({ code: 'lock_lost', outcome: 'unknown' });
    expect(await store.tryLock('broken', { ttl })).toBeDefined();
  });

  it('is lost when its key is deleted, which fails withLock', async () => {
    const done = store.withLock('deleted', { ttl: 6 }, ({ key, signal }) =>
      Promise.all([once(signal, 'abort'), store.delete(key)]),
    );
    await expect(done).rejects.toMatchObject({ code: 'lock_lost', outcome: 'unknown' });
  });
});

describe('an election', () => {
  it('passes the leadership on, which an observer sees', async () => {
    const [a, b, watcher] = [1, 2, 3].map(() => store.namespace('app/').election('vote', { ttl }));
    const leaders = watcher!.observe()[Symbol.asyncIterator]();
    expect(await leaders.next()).toEqual({ done: false, value: undefined });
    const { token } = await a!.campaign('a');
    await expect(a!.campaign('again')).rejects.toThrow('Call resign() first.');
    const second = b!.campaign('b');
    await waiters('app/vote', 1);
    expect(await watcher!.leader()).toMatchObject({ value: 'a', token });
    expect((await leaders.next()).value).toEqual(await watcher!.leader());

    await expect(a!.resign({ dryRun: true } as never)).rejects.toMatchObject({ code: 'invalid_argument' });
    await a!.resign();
    expect((await leaders.next()).value).toMatchObject({ value: 'b', token: (await second).token });

    const withdrawn = expect(a!.campaign('a')).rejects.toMatchObject({ code: 'aborted' });
    await waiters('app/vote', 1);
    await a!.resign();
    await withdrawn;
    await waiters('app/vote', 0);
    const last = leaders.next();
    await watcher![Symbol.asyncDispose]();
    expect(await last).toMatchObject({ done: true });
  });

  it('ends its observers with an error when the store closes', async () => {
    const leaders = store.election('closed').observe()[Symbol.asyncIterator]();
    await leaders.next();
    await Promise.all([expect(leaders.next()).rejects.toMatchObject({ code: 'closed' }), store.close()]);
  });
});
