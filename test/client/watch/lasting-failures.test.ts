/** Watches, mirrors and lease renewals outlast an outage, but report a failure that waiting does not cure. */
import { once } from 'node:events';
import type { RequestListener, ServerResponse } from 'node:http';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import type { ErrorCode } from '../../../src/api/errors.ts';
import { addressOf, otherId, ourId } from '../support/reused-address.ts';
import { bookmark, ended, ok, put, refusal, watched, type StubResponse } from '../support/stub-node.ts';
import { closeAll, storeOf } from './watch-stub.ts';

let warnings: string[];
let streams: ServerResponse[];
beforeEach(() => {
  warnings = [];
  streams = [];
  vi.spyOn(process, 'emitWarning').mockImplementation((message) => void warnings.push(String(message)));
});
afterEach(async () => {
  await closeAll();
  vi.restoreAllMocks();
});

const replaced = { code: 'wrong_cluster', retryable: false, message: expect.stringContaining(otherId) as string };
const down: RequestListener = (_, response) => void response.destroy();

function responding({ status, headers, body }: StubResponse): RequestListener {
  return (_, response) => void response.writeHead(status, headers).end(body);
}

function memberOf(clusterId: string, refusesWith?: ErrorCode): RequestListener {
  return (request, response) => {
    response.setHeader('Flotilla-Cluster', clusterId);
    if (refusesWith !== undefined && request.url !== '/livez') responding(refusal(refusesWith))(request, response);
    else if (request.url!.startsWith('/v1/watch')) {
      streams.push(response);
      watched([{ event: 'synced', cursor: 'c1' }, bookmark('c1')])(response);
    } else responding(ok({ id: '1-a', ttlMs: 3_600_000, results: [{ status: 200 }] }))(request, response);
  };
}
const [ours, other] = [memberOf(ourId), memberOf(otherId)];

async function start(count: number) {
  const addresses = await Promise.all(Array.from({ length: count }, () => addressOf(ours)));
  const urls = addresses.map(({ url }) => url);
  const replace = (...listeners: RequestListener[]): void => listeners.forEach((one, i) => addresses[i]!.replace(one));
  return { addresses, replace, store: storeOf(urls, { timeoutMs: 30_000, failFast: true }) };
}

/** Advances the client's clock, but not its timers. */
function skipTime(ms: number): void {
  const now = performance.now.bind(performance);
  vi.spyOn(performance, 'now').mockImplementation(() => now() + ms);
}

it.each([
  ['the only address', [other]],
  ['all addresses', [other, other, other]],
  ['most addresses', [down, other, other]],
])('a watch, a mirror and an observer fail once another cluster has %s', async (_, listeners) => {
  const { store, replace } = await start(listeners.length);
  const iterators = [store.watch({ initial: true }), store.election('e').observe()].map((one) =>
    one[Symbol.asyncIterator](),
  );
  for (const iterator of iterators) await iterator.next();
  const mirror = await store.mirror('');
  replace(...listeners);
  for (const iterator of iterators) await expect(iterator.next()).rejects.toMatchObject(replaced);
  await mirror.finished;
  expect(mirror.error).toMatchObject(replaced);
  expect(() => mirror.size).toThrow(mirror.error);
  await expect(store.watchCursor()).rejects.toMatchObject({ code: 'unreachable', cause: replaced });
});

it('a mirror fails if the cluster is replaced before it can list again', async () => {
  const { store, addresses } = await start(1);
  const mirror = (await store.mirror('')).on('error', () => undefined);
  addresses[0]!.replace(other, { keepConnections: true });
  streams[0]!.end(`${JSON.stringify(ended('cursor_expired'))}\n`);
  await mirror.finished;
  expect(mirror.error).toMatchObject(replaced);
});

it('a mirror moves to the last node of its cluster', async () => {
  const { store, replace } = await start(3);
  const mirror = await store.mirror('');
  replace(ours, other, other);
  await expect.poll(() => streams.length).toBe(2);
  expect(mirror.closed).toBe(false);
});

it.each([
  [`belongs to cluster ${otherId}`, [other, down, down]],
  [`belongs to cluster ${otherId}`, [down, other]],
  ['requires TLS', [responding(refusal('tls_required'))]],
  ['not as a Flotilla node', [responding({ status: 404 })]],
])('mirrors warn once of "%s", and resume when their cluster returns', async (reason, listeners) => {
  const { store, replace } = await start(listeners.length);
  const mirrors = [await store.mirror(''), await store.mirror('')];
  replace(...listeners);
  await expect.poll(() => warnings.join()).toContain(reason);
  replace(...listeners.map(() => ours));
  await expect.poll(() => streams.length).toBe(4);
  for (const stream of streams.slice(2)) stream.write(`${JSON.stringify(put('k', 'v', 'c2'))}\n`);
  await expect.poll(() => mirrors.map(({ size }) => size)).toEqual([1, 1]);
  expect(warnings).toHaveLength(1);
});

it.each([
  ['resume', 'no_leader', memberOf(ourId, 'partition_stopped'), 'partition_stopped'],
  ['list again', 'cursor_expired', down, 'No node can be reached'],
] as const)('a mirror that cannot %s warns only when that lasts', async (_, end, listener, reason) => {
  const { store, addresses } = await start(1);
  const mirror = await store.mirror('');
  addresses[0]!.replace(listener, { keepConnections: true });
  streams[0]!.end(`${JSON.stringify(ended(end))}\n`);
  await expect.poll(() => addresses[0]!.paths.length).toBeGreaterThan(4);
  expect(warnings).toEqual([]);
  skipTime(30_000);
  await expect.poll(() => warnings.join()).toContain(reason);
  expect(mirror.closed).toBe(false);
});

/** The signals of two leases of an hour whose first renewal goes to `listener`. */
async function leasesRenewedAt(listener: RequestListener) {
  const { store, replace } = await start(1);
  const timers = vi.spyOn(globalThis, 'setTimeout');
  const first = await store.lease({ ttl: '1h' });
  const second = await store.lease({ ttl: '1h' });
  const [renew] = timers.mock.calls.find(([, ms = 0]) => ms > 600_000)!;
  replace(listener);
  skipTime(1_200_000);
  renew();
  return [first.signal, second.signal] as const;
}

it('long leases are lost at their first renewal in another cluster', async () => {
  const signals = await leasesRenewedAt(other);
  await Promise.race(signals.map((signal) => once(signal, 'abort')));
  for (const signal of signals) expect(signal.reason).toMatchObject({ code: 'lease_lost', cause: replaced });
});

it.each([
  ['unauthenticated', memberOf(ourId, 'unauthenticated')],
  ['requires TLS', responding(refusal('tls_required'))],
])('a lease warns of "%s" while there is time to correct it', async (reason, listener) => {
  const [signal] = await leasesRenewedAt(listener);
  await expect.poll(() => warnings.join()).toContain(reason);
  expect(signal.aborted).toBe(false);
});
