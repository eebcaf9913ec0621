/** Renewal and loss of leases and locks, against scripted nodes and a manual clock. */
import { EventEmitter, once } from 'node:events';
import type { ServerResponse } from 'node:http';
import { performance } from 'node:perf_hooks';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { Lock, Store } from '../../../src/client/connect.ts';
import { ok, refusal, startStub, type Script, type StubResponse, type StubRequest } from '../support/stub-node.ts';
import { closeAll, storeOf, toClose } from '../watch/watch-stub.ts';

const ttlMs = 1000;
const waitLimits = { timeout: 20_000, interval: 5 };
let nowMs: number;
beforeEach(() => {
  nowMs = 0;
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
  return () => clock.mockRestore();
});
afterEach(closeAll);

const idsOf = ({ body }: StubRequest) => (JSON.parse(body) as { ids: string[] }).ids;
const renewed = (request: StubRequest) => ok({ results: idsOf(request).map((id) => ({ id, status: 200, ttlMs })) });
const granted = ok({ token: 7, key: 'locks/{a}/L1' });
const send = (response: ServerResponse, { status, headers, body }: StubResponse) =>
  response.writeHead(status, headers).end(body);

/** Scripts are by method and path. `log` has the requests to lease and lock routes. */
async function cluster(scripts: Readonly<Record<string, Script>> = {}, nodes = 1) {
  const log: (StubRequest & { readonly route: string; readonly node: number })[] = [];
  const of = (route: string) => log.filter((request) => request.route === route);
  const defaults: Record<string, Script> = {
    'POST /v1/leases': (_, count) => ok({ id: `L${count}`, ttlMs }),
    'POST /v1/leases/keepalive': renewed,
    'POST /v1/locks/a': () => granted,
  };
  const urls = [];
  for (let node = 0; node < nodes; node += 1) {
    const stub = await startStub((request) => {
      const route = `${request.method} ${request.url.pathname}`;
      if (!/\/v1\/l/.test(route)) return refusal('not_found');
      log.push({ ...request, route, node });
      return (scripts[route] ?? defaults[route] ?? (() => ok({})))(request, of(route).length);
    });
    urls.push(stub.url);
    toClose.push(stub);
  }
  const store = storeOf(urls);
  // The store closes first, while the nodes still respond.
  toClose.reverse();
  return { store, of, routes: () => log.map(({ route, url }) => route + url.search) };
}

it('a lease is lost at 90% of its TTL from when the grant was sent, without waiting for a timer', async () => {
  const { store } = await cluster({
    'POST /v1/leases': () => ((nowMs += 300), ok({ id: 'L1', ttlMs })),
  });
  const { signal } = await store.lease();
  const listener = vi.fn();
  signal.addEventListener('abort', listener);
  nowMs = 899;
  expect(signal.aborted).toBe(false);
  nowMs = 900;
  expect(() => signal.throwIfAborted()).toThrow('Lease L1 was not renewed');
  expect(signal).toMatchObject({ aborted: true, reason: { code: 'lease_lost' } });
  expect(listener).toHaveBeenCalledOnce();
});

it('a renewal counts from when it was sent', async () => {
  const { store, of } = await cluster({
    'POST /v1/leases/keepalive': (request, count) => (count > 1 ? 'never' : ((nowMs = 420), renewed(request))),
  });
  const { signal } = await store.lease();
  nowMs = 400;
  await vi.waitUntil(() => nowMs === 420, waitLimits);
  nowMs = 800;
  await vi.waitUntil(() => of('POST /v1/leases/keepalive').length > 1, waitLimits);
  nowMs = 1299;
  expect(signal.aborted).toBe(false);
  nowMs = 1300;
  await once(signal, 'abort');
});

it('a response that arrives after the deadline does not revive a lease', async () => {
  const { store } = await cluster({ 'POST /v1/leases/keepalive': (request) => ((nowMs = 950), renewed(request)) });
  const { signal } = await store.lease();
  nowMs = 400;
  await once(signal, 'abort');
});

it('leases share keepalives, and one that has ended is lost alone', async () => {
  const { store, of } = await cluster({
    'POST /v1/leases/keepalive': () => ok({ results: [{ status: 404, code: 'lease_not_found' }, { status: 200 }] }),
  });
  const first = await store.lease();
  nowMs = 100;
  const second = await store.lease();
  nowMs = 340;
  await once(first.signal, 'abort');
  expect(of('POST /v1/leases/keepalive').map(idsOf)).toEqual([['L1', 'L2']]);
  nowMs = 1200;
  expect(second.signal.aborted).toBe(false);
});

it('a keepalive without a response is repeated on another node after a tenth of the TTL', async () => {
  const { store, of } = await cluster({ 'POST /v1/leases/keepalive': () => 'never' }, 2);
  await store.lease();
  nowMs = 400;
  await vi.waitUntil(() => of('POST /v1/leases/keepalive').length >= 1, waitLimits);
  nowMs = 500;
  await vi.waitUntil(() => of('POST /v1/leases/keepalive').length >= 2, waitLimits);
  const [first, second] = of('POST /v1/leases/keepalive');
  expect(second!.node).not.toBe(first!.node);
});

it('an unavailable partition does not hold up the renewals of the others', async () => {
  const { store, of } = await cluster({
    'POST /v1/leases': (_, count) => ok({ id: `${count}-1`, ttlMs }),
    'POST /v1/leases/keepalive': (request) => (idsOf(request).includes('1-1') ? 'never' : renewed(request)),
  });
  await store.lease();
  await store.lease();
  nowMs = 400;
  await vi.waitUntil(() => of('POST /v1/leases/keepalive').length >= 1, waitLimits);
  nowMs = 500;
  await vi.waitUntil(() => of('POST /v1/leases/keepalive').length >= 3, waitLimits);
  expect(of('POST /v1/leases/keepalive').map(idsOf).toSorted()).toEqual([['1-1'], ['1-1', '2-1'], ['2-1']]);
});

it('a waiter whose lease ran out is not given the lock, even if a node says so', async () => {
  const { store, of } = await cluster({ 'POST /v1/locks/a': () => ((nowMs = 900), granted) });
  const waiting = store.lock('a');
  await expect(waiting).rejects.toMatchObject({ code: 'lease_lost' });
  await expect(waiting).rejects.toThrow('Lock "a"');
  await vi.waitUntil(() => of('DELETE /v1/leases/L1').length === 1, waitLimits);
});

it('a waiter keeps its lease and place through bounded requests and failures', async () => {
  const responses = [refusal('lock_held'), refusal('no_leader', { 'Retry-After': '60' }), granted];
  const { store, of } = await cluster({ 'POST /v1/locks/a': (_, count) => responses[count - 1] });
  expect((await store.lock('a')).token).toBe(7);
  const bodies = of('POST /v1/locks/a').map(({ body }) => JSON.parse(body) as unknown);
  expect(bodies).toEqual(Array(3).fill({ lease: 'L1', wait: '3000ms', stay: true }));
});

it('a second lock reuses the lease, and takes two requests', async () => {
  const { store, routes } = await cluster();
  await store.withLock('a', () => undefined);
  await store.withLock('a', () => undefined);
  await store.close();
  const cycle = ['POST /v1/locks/a', 'DELETE /v1/locks/a?lease=L1&token=7'];
  expect(routes()).toEqual(['POST /v1/leases', ...cycle, ...cycle, 'DELETE /v1/leases/L1']);
});

it('a lease is revoked, not reused, if a lost request might still join the queue with it', async () => {
  const { store, routes } = await cluster({ 'POST /v1/locks/a': (_, count) => (count === 1 ? undefined : granted) });
  await store.withLock('a', () => undefined);
  await store.lock('a');
  expect(routes().slice(4)).toEqual(['DELETE /v1/leases/L1', 'POST /v1/leases', 'POST /v1/locks/a']);
});

it('a lease is revoked, not reused, if a try was refused after a lost request', async () => {
  const { store, routes } = await cluster({
    'POST /v1/locks/a': (_, count) => (count === 1 ? undefined : refusal('lock_held')),
  });
  expect(await store.tryLock('a')).toBeUndefined();
  expect(routes().at(-1)).toBe('DELETE /v1/leases/L1');
});

it('a lease is revoked, not reused, after a lost request, however many others followed it', async () => {
  const responses = [undefined, refusal('lock_held'), refusal('lock_held'), granted];
  const { store, routes } = await cluster({ 'POST /v1/locks/a': (_, count) => responses[count - 1] });
  await store.withLock('a', () => undefined);
  expect(routes().at(-1)).toBe('DELETE /v1/leases/L1');
});

it('a spare lease is no longer spare once a lock has taken it', async () => {
  const { store, of } = await cluster();
  await store.withLock('a', () => undefined);
  await store.lock('a');
  await store.lock('a');
  expect(of('POST /v1/leases')).toHaveLength(2);
});

it('the lease of a waiter that fails while it has a place in the queue is not reused', async () => {
  const responses = [refusal('lock_held'), refusal('forbidden'), granted];
  const { store, of } = await cluster({ 'POST /v1/locks/a': (_, count) => responses[count - 1] });
  await expect(store.lock('a')).rejects.toMatchObject({ code: 'forbidden' });
  await store.lock('a');
  expect(of('POST /v1/leases')).toHaveLength(2);
});

it('a lock that could not be released is no longer renewed', async () => {
  const { store, of } = await cluster({ 'DELETE /v1/locks/a': () => refusal('internal_error') });
  const lock = await store.lock('a');
  await store.lease();
  await expect(lock.release()).rejects.toMatchObject({ code: 'internal_error' });
  nowMs = 400;
  await vi.waitUntil(() => of('POST /v1/leases/keepalive').length > 0, waitLimits);
  expect(of('POST /v1/leases/keepalive').map(idsOf)).toEqual([['L2']]);
});

it('close revokes the leases, even if a listener closes the store again', async () => {
  let respond = (): unknown => undefined;
  const { store, of } = await cluster({
    'DELETE /v1/leases/L1': () => (response) => (respond = () => send(response, ok({}))),
  });
  const { signal } = await store.lease();
  signal.addEventListener('abort', () => void store.close());
  const closed = store.close();
  expect(signal.reason).toMatchObject({ code: 'closed' });
  await vi.waitUntil(() => of('DELETE /v1/leases/L1').length === 1, waitLimits);
  respond();
  await closed;
  await expect(store.lease()).rejects.toMatchObject({ code: 'closed' });
});

describe('withLock', () => {
  const lost = { code: 'lock_lost', outcome: 'unknown' };
  const notHeld = { status: 204, headers: { 'Flotilla-Node': 'stub', 'Flotilla-Not-Held': 'true' } };

  it('rejects if its function outlasts close, even one that it called itself', async () => {
    const { store, of } = await cluster();
    await expect(store.withLock('a', () => store.namespace('n/').close())).rejects.toMatchObject(lost);
    expect(of('DELETE /v1/leases/L1')).toHaveLength(1);
  });

  it('keeps its lock during close until a function that stops in time has ended', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    onTestFinished(() => void vi.useRealTimers());
    const revocations = new EventEmitter();
    const { store, of } = await cluster({ 'DELETE /v1/leases/L1': () => (revocations.emit('other'), ok({})) });
    await store.lease();
    const revokedMeanwhile = await store.withLock('a', async ({ signal }) => {
      void store.close();
      expect(signal.reason).toMatchObject({ code: 'closed' });
      await once(revocations, 'other');
      return of('DELETE /v1/leases/L2').length;
    });
    await store.close();
    expect([revokedMeanwhile, of('DELETE /v1/leases/L2').length]).toEqual([0, 1]);
  });

  it.each<[string, (store: Store, lock: Lock) => unknown]>([
    ['returns at once', () => (nowMs = 900)],
    ['releases it', (_, lock) => ((nowMs = 900), void lock.release())],
    ['closes the store', (store) => ((nowMs = 900), void store.close())],
    ['had closed the store before', (store) => (void store.close(), (nowMs = 900))],
  ])('rejects if the lock expires while a function blocks the event loop, and the function %s', async (_, work) => {
    const { store } = await cluster();
    await expect(store.withLock('a', (lock) => work(store, lock))).rejects.toMatchObject(lost);
  });

  it('resolves if its function releases the lock itself', async () => {
    const { store } = await cluster();
    expect(await store.withLock('a', (lock) => lock.release().then(() => (nowMs = 900)))).toBe(900);
  });

  it('rejects if the release finds that the lock was broken', async () => {
    const { store } = await cluster({ 'DELETE /v1/locks/a': () => notHeld });
    await expect(store.withLock('a', () => 1)).rejects.toMatchObject(lost);
    await expect(store.withLock('a', (lock) => lock.release())).rejects.toMatchObject(lost);
  });

  it.each<[string, Script]>([
    ['an earlier attempt had released it', (_, count) => (count === 1 ? undefined : notHeld)],
    ['it expired during the release', () => ((nowMs = 900), notHeld)],
  ])('resolves if the lock is gone because %s', async (_, release) => {
    const { store } = await cluster({ 'DELETE /v1/locks/a': release });
    expect(await store.withLock('a', () => 1)).toBe(1);
  });
});

describe('a lease that could not be given up', () => {
  const ignore = () => undefined;
  const ways: [string, (store: Store) => Promise<unknown>][] = [
    ['withLock', (store) => store.withLock('a', ignore)],
    ['an aborted release', async (store) => (await store.lock('a')).release({ signal: AbortSignal.abort() })],
    ['resign', (store, election = store.election('a')) => election.campaign().then(() => election.resign())],
    ['revoke', async (store) => (await store.lease()).revoke()],
    ['a failed acquisition', (store) => store.lock('refused')],
  ];

  /** Its nodes refuse every release and revocation until `recover` is called. */
  async function failing() {
    let isDown = true;
    let revoked = 0;
    const started = await cluster({
      'POST /v1/locks/refused': () => refusal('internal_error'),
      'DELETE /v1/locks/a': () => refusal('internal_error'),
      'DELETE /v1/leases/L1': () => (isDown ? refusal('forbidden') : ((revoked += 1), ok({}))),
    });
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(ignore);
    onTestFinished(() => warn.mockRestore());
    const refused = (count: number) =>
      vi.waitUntil(() => started.of('DELETE /v1/leases/L1').length >= count, waitLimits);
    return { ...started, warn, refused, recover: () => (isDown = false), revoked: () => revoked };
  }

  it.each(ways)('is revoked in the background after %s', async (_, giveUp) => {
    const { store, refused, recover, revoked } = await failing();
    await giveUp(store).catch(ignore);
    await refused(1);
    recover();
    await vi.waitUntil(() => revoked() === 1, waitLimits);
  });

  it.each(ways)('is revoked by close after %s', async (_, giveUp) => {
    const { store, warn, recover, revoked } = await failing();
    await giveUp(store).catch(ignore);
    recover();
    await store.close();
    expect(revoked()).toBeGreaterThan(0);
    expect(warn).not.toHaveBeenCalled();
  });

  it('causes a warning if close fails too', async () => {
    const { store, warn } = await failing();
    await store.withLock('a', ignore);
    await store.close();
    expect(warn.mock.calls).toEqual([
      [expect.stringContaining('L1'), { type: 'FlotillaWarning', code: 'FLOTILLA_LEASE_NOT_REVOKED' }],
    ]);
  });

  it('is left alone once it is abandoned', async () => {
    const { store, recover, revoked } = await failing();
    const lease = await store.lease();
    await lease.revoke().catch(ignore);
    lease.abandon();
    recover();
    await store.close();
    expect(revoked()).toBe(0);
  });
});
