/** A burst of calls against a scripted node whose latency grows with the bytes in flight, on a controlled clock. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { connect, type ConnectOptions, type FlotillaError, type Store } from '../../../src/client/connect.ts';
import {
  emptyPage,
  ok,
  refusal,
  startStub,
  written,
  type StubResponse,
  type StubRequest,
} from '../support/stub-node.ts';

const large = 'v'.repeat(200_000);
const stored = { status: 201, revision: 7, etag: '"1-7"', created: true };
const put = { op: 'put', key: 'k', value: large } as const;

/**
 * The node serves one request at a time, and each takes `serviceMs`. A request that it cannot finish within its timeout
 * gets `outcome_unknown`.
 */
async function started(answer: StubResponse, serviceMs: number, options: ConnectOptions = {}) {
  const realNow = performance.now.bind(performance);
  let skippedMs = 0;
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => realNow() + skippedMs);
  const seen = { inFlightMax: 0, late: 0 };
  const queue: [StubRequest, (answer: StubResponse) => void][] = [];
  const timer = setInterval(() => {
    const [request, respond] = queue.shift() ?? [];
    if (request === undefined) return;
    skippedMs += serviceMs;
    const isLate = performance.now() > request.atMs + Number(request.headers['flotilla-timeout-ms']);
    if (isLate) seen.late += 1;
    respond?.(isLate ? refusal('outcome_unknown') : answer);
  }, 5);
  const node = await startStub((request) => {
    if (request.url.pathname === '/v1/sessions') return refusal('feature_not_enabled');
    return (response) => {
      queue.push([request, ({ status, headers, body }) => void response.writeHead(status, headers).end(body)]);
      seen.inFlightMax = Math.max(seen.inFlightMax, queue.length);
    };
  });
  const store = connect(node.url, options);
  onTestFinished(async () => {
    clearInterval(timer);
    clock.mockRestore();
    await store.close();
    await node.close();
  });
  return { store, seen };
}

const firstOf = (items: AsyncIterable<unknown>) => items[Symbol.asyncIterator]().next();

it.each<[string, StubResponse, (store: Store) => Promise<unknown>]>([
  ['large sets', written, (store) => store.set('k', large)],
  ['large gets', ok(large), (store) => store.get('k')],
  ['batches', ok({ results: [stored] }), (store) => store.batch([put])],
  ['transactions', ok({ succeeded: true, results: [stored] }), (store) => store.txn({ then: [put] })],
  ['scans', emptyPage, (store) => firstOf(store.scan())],
  ['prefix deletes', ok({ deleted: 1 }), (store) => store.deletePrefix('k')],
])('a burst of %s that takes four timeouts completes', async (_, answer, call) => {
  const { store, seen } = await started(answer, 250);
  await Promise.all(Array.from({ length: 80 }, () => call(store)));
  expect(seen.inFlightMax).toBeLessThanOrEqual(8);
});

it('with a timeout of its own, a write that cannot finish in time is not sent', async () => {
  const { store, seen } = await started(written, 1000, { timeoutMs: 30_000 });
  const calls = Array.from({ length: 80 }, () => store.set('k', large));
  const outcomes = await Promise.all(
    calls.map((call) => call.then(() => 'ok').catch((error: unknown) => (error as FlotillaError).outcome)),
  );
  expect(new Set(outcomes)).toEqual(new Set(['ok', 'not_applied']));
  expect(seen.late).toBe(0);
});

it('a small write does not queue behind large ones', async () => {
  const { store } = await started(written, 0);
  let finished = 0;
  const calls = Array.from({ length: 200 }, () => store.set('k', large).then(() => (finished += 1)));
  await store.set('small', 'v');
  expect(finished).toBeLessThan(50);
  await Promise.all(calls);
});
