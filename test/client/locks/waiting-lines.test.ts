/** Many waiters of one store, against a scripted node that holds their requests until it is told to respond. */
import type { ServerResponse } from 'node:http';
import { afterEach, expect, it, vi } from 'vitest';
import { leaseLimits } from '../../../src/client/leases/limits.ts';
import { ok, refusal, startStub, type StubResponse } from '../support/stub-node.ts';
import { closeAll, storeOf, toClose } from '../watch/watch-stub.ts';

const { activeWaiters, concurrentJoinsMax, openRequestsMax } = leaseLimits;
const waitLimits = { timeout: 30_000, interval: 5 };
afterEach(closeAll);

/** The lease `N` gets the revision N when it joins. */
async function start({ isStuck = false } = {}) {
  const open = new Map<number, ServerResponse>();
  const revisions = new Map<number, number>();
  const counts = { grants: 0, reads: 0, openMax: 0 };
  const stub = await startStub(({ method, url, body }) => {
    if (url.pathname === '/v1/leases') return ok({ id: String((counts.grants += 1)), ttlMs: 3_600_000 });
    if (url.pathname.startsWith('/v1/kv/')) {
      const revision = String(revisions.get(Number(/\d+$/.exec(url.pathname)?.[0])));
      counts.reads += 1;
      return ok({}, { ETag: `"1-${revision}"`, 'Flotilla-Revision': revision });
    }
    if (method === 'DELETE') return ok({});
    if (url.pathname !== '/v1/locks/a') return refusal('not_found');
    const request = JSON.parse(body) as { lease: string; wait: unknown };
    const lease = Number(request.lease);
    revisions.set(lease, revisions.get(lease) ?? lease);
    if (request.wait === 0 && !isStuck) return refusal('lock_held');
    return (response) => void (counts.openMax = Math.max(counts.openMax, open.set(lease, response).size));
  });
  const store = storeOf(stub.url, { autoBatch: false, timeoutMs: 60_000 });
  // The store closes first, while the node still responds.
  toClose.push(stub);
  const respond = (lease: number, { status, headers, body }: StubResponse): void => {
    open.get(lease)?.writeHead(status, headers).end(body);
    open.delete(lease);
  };
  const untilOpen = (leases: readonly number[]) =>
    expect.poll(() => [...open.keys()].toSorted((one, other) => one - other), waitLimits).toEqual(leases);
  return { store, revisions, counts, respond, untilOpen };
}

const range = (from: number, count: number): number[] => Array.from({ length: count }, (_, n) => from + n);
const ignore = (): void => undefined;

it('a burst of waiters opens a bounded number of connections', async () => {
  const { store, revisions, counts } = await start();
  const count = openRequestsMax + 100;
  for (let n = 0; n < count; n += 1) store.lock('a').catch(ignore);
  await vi.waitUntil(() => revisions.size === count, waitLimits);
  expect(counts.openMax).toBeLessThanOrEqual(2 * openRequestsMax);
});

it('the waiters of a stuck lock leave connections for other calls, and can be aborted', async () => {
  const { store, counts } = await start({ isStuck: true });
  const stop = new AbortController();
  const waiting = Promise.allSettled(Array.from({ length: 200 }, () => store.lock('a', { signal: stop.signal })));
  await vi.waitUntil(() => counts.grants === 200 && counts.openMax >= openRequestsMax + concurrentJoinsMax, waitLimits);
  await store.leases.grant();
  expect(counts.openMax).toBe(openRequestsMax + concurrentJoinsMax);
  stop.abort();
  expect(await waiting).toMatchObject(Array(200).fill({ reason: { code: 'aborted' } }));
});

/** Each waiter learns its place before the next one starts. The last one keeps no request open. */
async function lineWith(last: Parameters<ReturnType<typeof storeOf>['lock']>[1]) {
  const world = await start();
  const { store, respond, untilOpen, counts } = world;
  for (let count = 0; count < activeWaiters; count += 1) store.lock('a').catch(ignore);
  await untilOpen(range(1, activeWaiters));
  const resting = store.lock('a', last);
  resting.catch(ignore);
  for (const lease of range(1, activeWaiters + 1)) {
    await untilOpen(range(1, activeWaiters + 1));
    respond(lease, refusal('lock_held'));
  }
  await vi.waitUntil(() => counts.reads > activeWaiters, waitLimits);
  await untilOpen(range(1, activeWaiters));
  return { ...world, resting };
}

it('only the first waiters repeat their requests, and a hand-off wakes the next', async () => {
  const { respond, untilOpen } = await lineWith({});
  respond(1, ok({ token: 1, key: 'locks/{a}/1' }));
  await untilOpen(range(2, activeWaiters));
});

it('a resting waiter ends when it is aborted', async () => {
  const stop = new AbortController();
  const { resting } = await lineWith({ signal: stop.signal });
  stop.abort();
  await expect(resting).rejects.toMatchObject({ code: 'aborted' });
});

it('a resting waiter asks again when an earlier one has lost its place', async () => {
  const { revisions, respond, untilOpen } = await lineWith({});
  revisions.set(1, 100);
  respond(1, refusal('lock_held'));
  await untilOpen(range(1, activeWaiters + 1));
});
