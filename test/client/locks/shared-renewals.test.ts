/** Concurrent calls of `keepAlive` share requests, and each keeps its own result, deadline and signal. */
import { getEventListeners } from 'node:events';
import { beforeEach, expect, it, vi } from 'vitest';
import type { CallOptions, FlotillaError, Store } from '../../../src/client/connect.ts';
import { ok, refusal } from '../support/stub-node.ts';
import { bodyOf, virtualCluster } from '../support/virtual-cluster.ts';
import { settled, useFakeTimersFromZero } from '../support/virtual-network.ts';

beforeEach(useFakeTimersFromZero);

const shared = '/v1/leases/keepalive';

function renew(store: Store, id: string, options?: CallOptions): Promise<string> {
  return store.leases.keepAlive(id, options).then(
    (term) => [term.id, term.ttlMs].join(' '),
    (error: unknown) => [(error as FlotillaError).code, (error as FlotillaError).outcome].join(' '),
  );
}

const renewAll = (store: Store, ids: string[], options?: CallOptions) =>
  settled(Promise.all(ids.map((id) => renew(store, id, options))));

it('the calls of one turn take one request per leader', async () => {
  const { store, takeCalls } = virtualCluster({ leaders: [0, 1, 0] });
  for (let count = 0; count < 20; count += 1) await renewAll(store, ['1-1']);
  expect(new Set(takeCalls().map(({ path }) => path))).toEqual(new Set(['/v1/leases/1-1/keepalive']));
  expect(await renewAll(store, ['1-1', '2-1', '3-1', '2-1'])).toEqual(['1-1 1000', '2-1 1000', '3-1 1000', '2-1 1000']);
  expect(takeCalls().map((request) => [request.at, bodyOf(request).ids])).toEqual([
    [0, ['1-1', '3-1']],
    [1, ['2-1', '2-1']],
  ]);
});

it('a call neither joins nor waits for a request in flight', async () => {
  const { store, takeCalls } = virtualCluster({ roundTripsMs: [10] });
  const earlier = [renew(store, '1-1'), renew(store, '1-2')];
  await vi.advanceTimersByTimeAsync(15);
  await settled(Promise.all([...earlier, renew(store, '1-1')]));
  expect([Date.now(), takeCalls().length]).toEqual([35, 2]);
});

it.each([
  { calls: 1002, autoBatch: true, requests: 2 },
  { calls: 3, autoBatch: false, requests: 3 },
])('$calls calls take $requests requests with autoBatch $autoBatch', async ({ calls, autoBatch, requests }) => {
  const { store, takeCalls } = virtualCluster({ autoBatch });
  await renewAll(store, Array<string>(calls).fill('1-1'));
  expect(takeCalls()).toHaveLength(requests);
});

it('a lease that fails has its own error and outcome', async () => {
  const { store, script } = virtualCluster();
  const results = [
    { id: '1-1', status: 404, code: 'lease_not_found' },
    { id: '1-2', status: 200, ttlMs: 7000 },
    { id: '2-1', status: 504, code: 'outcome_unknown' },
  ];
  script.override = ({ path }) => (path === shared ? ok({ results }) : path !== '/livez' && refusal('lease_not_found'));
  expect(await renewAll(store, ['1-1', '1-2', '2-1'])).toEqual([
    'lease_not_found not_applied',
    '1-2 7000',
    'lease_not_found unknown',
  ]);
});

it.each([refusal('route_not_found'), ok(null), ok({ results: [] })])('calls go alone after $body', async (response) => {
  const { store, script } = virtualCluster();
  script.override = ({ path }) => path === shared && response;
  expect(await renewAll(store, ['1-1', '1-2'])).toEqual(['1-1 1000', '1-2 1000']);
});

it('an unavailable partition fails only its own calls, by their deadline', async () => {
  const { store, script } = virtualCluster({ roundTripsMs: [10] });
  script.override = ({ text }) => text.includes('2-1') && { afterMs: 60_000 };
  expect(await renewAll(store, ['1-1', '2-1'], { timeoutMs: 400 })).toEqual(['1-1 1000', 'deadline_exceeded unknown']);
  expect(Date.now()).toBeLessThan(405);
});

it('a slow shared request still counts, and ends the calls that are queued alone', async () => {
  const { store, takeCalls } = virtualCluster({ roundTripsMs: [10], quorumMs: 300, connectionsPerNode: 2 });
  await renewAll(store, Array<string>(10).fill('1-1'));
  expect(Date.now()).toBe(320);
  await vi.advanceTimersByTimeAsync(5000);
  expect(takeCalls().length).toBeLessThanOrEqual(3);
});

it('a signal ends only its own call, and closing ends all', async () => {
  const { store } = virtualCluster();
  const controller = new AbortController();
  const calls = [{ signal: AbortSignal.abort() }, { signal: controller.signal }, {}].map((options) =>
    renew(store, '1-1', options),
  );
  setTimeout(() => controller.abort(), 15);
  expect(await settled(Promise.all(calls))).toEqual(['aborted not_applied', 'aborted unknown', '1-1 1000']);
  const last = renewAll(store, ['1-1', '1-2']);
  await store.close();
  expect(await last).toEqual(['closed not_applied', 'closed not_applied']);
});

it.each([
  ['its own request', (path: string) => path === shared && { afterMs: 60_000 }],
  ['the shared request', (path: string) => path.endsWith('keepalive') && { afterMs: path === shared ? 300 : 60_000 }],
])('a call that %s has renewed leaves no listener while the other is in flight', async (_, delay) => {
  const { store, script } = virtualCluster();
  script.override = ({ path }) => delay(path);
  const { signal } = new AbortController();
  expect(await renewAll(store, ['1-1', '1-2'], { signal })).toEqual(['1-1 1000', '1-2 1000']);
  expect(getEventListeners(signal, 'abort')).toEqual([]);
});
