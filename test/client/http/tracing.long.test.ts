/** The messages on the diagnostics channel. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { usableHeaders } from '../../../src/client/calls/trace-headers.ts';
import { currentTrace } from '../../../src/client/calls/tracing.ts';
import { connect, type CallStart, type CallTrace, type Store } from '../../../src/client/connect.ts';
import { HttpExchanger } from '../../../src/client/http/exchanger.ts';
import { clientLimits } from '../../../src/client/limits.ts';
import { startCluster, type TestCluster } from '../../start-cluster.ts';
import { RequestsSeen } from '../support/requests-seen.ts';
import { backedUp, put, refusal, startStub, watched, written, type Script } from '../support/stub-node.ts';

const caller = new AsyncLocalStorage<number>();
let cluster: TestCluster;
let node: string;
let store: Store;
let traces: CallTrace[];
let callers: (number | undefined)[];

function record(message: unknown): void {
  traces.push(message as CallTrace);
  callers.push(caller.getStore());
}

beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, partitions: 2 });
  node = cluster.nodes[0]!.url;
});
afterAll(() => cluster.close());
beforeEach(() => {
  [traces, callers] = [[], []];
  store = connect(node, { timeoutMs: 30_000 });
  subscribe('flotilla:call', record);
});
afterEach(async () => {
  unsubscribe('flotilla:call', record);
  await store.close();
});

const summary = (): string[] => traces.map(({ operation, attempts, outcome }) => `${operation} ${attempts} ${outcome}`);

async function stubbed(script: Script): Promise<{ readonly stub: Store; readonly url: string }> {
  const server = await startStub(script);
  const stub = connect(server.url, { token: `flt_${'s'.repeat(43)}`, timeoutMs: 30_000 });
  onTestFinished(() => stub.close().then(() => server.close()));
  return { stub, url: server.url };
}

it('a message has these fields, and so no key, value or token', async () => {
  const { stub, url } = await stubbed((_, count) => (count < 3 ? refusal('no_leader') : written));
  const beforeMs = performance.now();
  await stub.set('key', 'value');
  const times = { startedAtMs: expect.any(Number) as number, durationMs: expect.any(Number) as number };
  expect(traces).toStrictEqual([
    { operation: 'set', attempts: 3, node: url, outcome: 'ok', code: undefined, ...times },
  ]);
  const [{ startedAtMs, durationMs }] = traces as [CallTrace];
  expect(startedAtMs).toBeGreaterThanOrEqual(beforeMs);
  expect(startedAtMs + durationMs).toBeLessThanOrEqual(performance.now());
});

it('a failed call reports its outcome and code, and still fails', async () => {
  const stop = new AbortController();
  const { stub } = await stubbed(() => (stop.abort(), 'never'));
  await expect(stub.set('k', 'v', { signal: stop.signal })).rejects.toThrow('aborted');
  await expect(store.set('absent', 'v', { ifMatch: '*' })).rejects.toMatchObject({ code: 'precondition_failed' });
  await expect(store.get('')).rejects.toThrow('empty');
  expect(() => store.scan('a', { prefix: 'b' })).toThrow('not both');
  await expect(store.update('k', () => Promise.reject(new Error('mine')))).rejects.toThrow('mine');
  expect(traces).toMatchObject([
    { operation: 'set', attempts: 1, outcome: 'unknown', code: 'aborted' },
    { operation: 'set', attempts: 1, outcome: 'not_applied', code: 'precondition_failed' },
    { operation: 'get', attempts: 0, outcome: 'not_applied', code: 'invalid_argument', node: undefined },
    { operation: 'scan', attempts: 0, outcome: 'not_applied', code: 'invalid_argument' },
    { operation: 'update', attempts: 1, outcome: 'thrown', code: undefined },
  ]);
});

it("calls that share requests each have a message, in their caller's async context", async () => {
  // On a slow machine, the store would otherwise give up on its session or map, and then share no request.
  const { sessionTimeoutMs, mapTimeoutMs } = clientLimits;
  Object.assign(clientLimits, { sessionTimeoutMs: 30_000, mapTimeoutMs: 30_000 });
  onTestFinished(() => void Object.assign(clientLimits, { sessionTimeoutMs, mapTimeoutMs }));
  const seen = new RequestsSeen();
  onTestFinished(() => seen.stop());
  const numbers = Array.from({ length: 2000 }, (_, n) => n);
  await Promise.all(numbers.map((n) => caller.run(n, () => store.set(`burst/${n}`, 'v'))));
  expect(seen.all.length).toBeLessThan(500);
  expect(traces).toMatchObject(numbers.map(() => ({ operation: 'set', attempts: 1, node, outcome: 'ok' })));
  expect(new Set(callers)).toEqual(new Set(numbers));
});

it("a call counts the requests of its parts, but not those of the application's function", async () => {
  await store.transaction(async (tx) => {
    await Promise.all([store.status(), tx.get('a')]);
    tx.set('a', '1');
  });
  await store.namespace('space/').update('k', () => '1');
  await store.getJson('a');
  await store.getMany(['a', 'b', 'c']);
  expect(summary()).toEqual(['status 2 ok', 'transaction 2 ok', 'update 2 ok', 'getJson 1 ok', 'getMany 1 ok']);
});

it('an iteration is one call, which ends with its loop', async () => {
  await store.batch(['1', '2', '3'].map((n) => ({ op: 'put', key: `loop/${n}`, value: n })));
  for await (const _ of store.scan('loop/', { pageSize: 2 })) expect(traces).toHaveLength(1);
  for await (const _ of store.watch('loop/', { initial: true })) break;
  for await (const _ of store.backup()) expect(traces).toHaveLength(3);
  expect(summary()).toEqual(['batch 1 ok', 'scan 2 ok', 'watch 1 ok', 'backup 1 ok']);
});

it('the calls of leases, locks, elections and administration have qualified names', async () => {
  await (await store.lease()).revoke();
  await store.withLock('lock', (lock) => lock.transaction((tx) => tx.set('{lock}', 'v')));
  await store.election('election').leader();
  await store.locks.list();
  await store.leases.list();
  await store.cluster.locate('k');
  await store.auth.whoami();
  expect(traces.map(({ operation }) => operation).join(' ')).toBe(
    'lease lease.revoke lock lock.transaction lock.release election.leader locks.list leases.list cluster.locate auth.whoami',
  );
  expect(traces.filter((trace) => trace.node !== node)).toEqual([]);
});

it('a call has no trace without a subscriber', async () => {
  const found: boolean[] = [];
  const options = {
    get timeoutMs(): number {
      found.push(currentTrace() !== undefined);
      return 30_000;
    },
  };
  await store.get('k', options);
  expect(found.pop()).toBe(true);
  unsubscribe('flotilla:call', record);
  await store.get('k', options);
  expect(found.pop()).toBe(false);
});

function onStart(listener: (start: CallStart) => void): void {
  const typed = (message: unknown): void => listener(message as CallStart);
  subscribe('flotilla:call:start', typed);
  onTestFinished(() => void unsubscribe('flotilla:call:start', typed));
}

it("a subscriber's headers go with every request of that call, also when it has waited", async () => {
  unsubscribe('flotilla:call', record);
  onStart(({ operation, headers }) => (headers['traceparent'] = `${operation}-${caller.getStore()}`));
  const seen: string[] = [];
  const { stub } = await stubbed(({ url, headers }, count) => {
    if (url.pathname.startsWith('/v1/cluster')) return written;
    seen.push(`${url.pathname} ${String(headers['traceparent'])}`);
    if (url.pathname.startsWith('/v1/kv/')) return count === 1 ? refusal('no_leader') : written;
    if (url.pathname === '/v1/backup') return backedUp;
    return watched([put('k', 'v', 'c1')], (response) => response.end());
  });
  await caller.run(1, () => stub.set('retried', 'v'));
  await Promise.all([2, 3].map((n) => caller.run(n, () => stub.set(`k${n}`, 'v'))));
  for await (const _ of caller.run(4, () => stub.watch('k'))) break;
  for await (const _ of caller.run(5, () => stub.backup())) break;
  expect(seen.toSorted()).toEqual([
    ...['/v1/backup backup-5', '/v1/kv/k2 set-2', '/v1/kv/k3 set-3'],
    ...['/v1/kv/retried set-1', '/v1/kv/retried set-1', '/v1/watch watch-4'],
  ]);
});

it('a shared request has the headers of its first call', async () => {
  await Promise.all(Array.from({ length: 100 }, (_, n) => store.set(`warm/${n}`, 'v')));
  onStart(({ headers }) => (headers['traceparent'] = String(caller.getStore())));
  const send = vi.spyOn(HttpExchanger.prototype, 'send');
  onTestFinished(() => send.mockRestore());
  await Promise.all([1, 2, 3].map((n) => caller.run(n, () => store.set(`{shared}/${n}`, 'v'))));
  expect(send.mock.calls).toMatchObject([[{ path: '/v1/batches', headers: { traceparent: '1' } }]]);
});

it('a header that could change or break the request is omitted, with one warning', async () => {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => undefined);
  onTestFinished(() => warn.mockRestore());
  const unusable = { authorization: 'x', 'If-Match': '*', 'x-a: b\r\nx-c': 'd', 'x-e': 'f\r\n', 'x-g': {} };
  const tooLong = { baggage: 'x'.repeat(20_000) };
  onStart(({ headers }) => Object.assign(headers, unusable, tooLong, { 'X-B3-TraceId': 'kept' }));
  const names: string[][] = [];
  const { stub } = await stubbed(({ headers }) => (names.push(Object.keys(headers)), written));
  await Promise.all([stub.set('a', 'v'), stub.set('b', 'v')]);
  expect(names[0]!.filter((name) => /^(x-|if-|baggage)/.test(name))).toEqual(['x-b3-traceid']);
  expect(warn.mock.calls).toMatchObject([
    [expect.stringContaining('authorization'), { code: 'FLOTILLA_TRACE_HEADER' }],
  ]);
  const others = ['Idempotency-Key', 'Flotilla-Route', 'Max-Forwards', 'Cookie', 'Host', 'Content-Length', 'Expect'];
  expect(usableHeaders(Object.fromEntries(others.map((name) => [name, '1'])))).toEqual({});
});
