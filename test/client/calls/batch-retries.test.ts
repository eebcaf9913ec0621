/** A batch resolves only if each operation has taken effect, or was refused by the state of its key. */
import { afterEach, expect, it } from 'vitest';
import { problem, type ErrorCode } from '../../../src/api/errors.ts';
import type { FlotillaError } from '../../../src/client/connect.ts';
import { onePartition } from '../../server/http/fake-node.ts';
import { startServer } from '../../server/http/json-requests.ts';
import { ok, refusal, startStub, type Script } from '../support/stub-node.ts';
import { closeAll, storeOf, toClose } from '../watch/watch-stub.ts';

afterEach(closeAll);

const put = { op: 'put', key: 'k', value: 'v' } as const;
const get = { op: 'get', key: 'k' } as const;
const applied = { status: 200, revision: 7 };
const failed = (code: ErrorCode) => ({ error: problem({ code, detail: 'Failed.', requestId: 'r1' }) });
const responding = (...results: object[]) => ok({ results });
/** The wait exceeds the deadline, so the client gives up at once. */
const givingUp = refusal('no_leader', { 'Retry-After': '60' });

/** The node repeats its last response. */
async function receiving(...responses: ReturnType<Script>[]) {
  const node = await startStub((_, count) => responses[Math.min(count, responses.length) - 1]);
  toClose.push(node);
  return { store: storeOf(node.url), requests: node.requests };
}

it.each<ErrorCode>(['no_leader', 'overloaded', 'outcome_unknown', 'request_in_progress', 'disk_full', 'txn_conflict'])(
  'it is resent unchanged after an operation has failed with %s',
  async (code) => {
    const { store, requests } = await receiving(responding(applied, failed(code)), responding(applied, applied));
    expect(await store.batch([put, put])).toMatchObject([{ type: 'put' }, { type: 'put' }]);
    const [first, second] = requests.map(({ body, headers }) => [body, headers['idempotency-key']]);
    expect(second).toEqual(first);
  },
);

it('it rejects at its deadline', async () => {
  const { store } = await receiving(responding(failed('no_leader')));
  const results = [{ type: 'failed', error: { code: 'no_leader' } }];
  await expect(store.batch([put], { timeoutMs: 300 })).rejects.toMatchObject({ code: 'no_leader', results });
});

it.each([
  ['nothing was written', failed('no_leader'), 'not_applied'],
  ['only a condition was decided', failed('precondition_failed'), 'not_applied'],
  ['another write was applied', applied, 'unknown'],
  ['another write may have been applied', failed('outcome_unknown'), 'unknown'],
])('its error has the outcome of the whole batch if %s', async (_, other, outcome) => {
  const { store, requests } = await receiving(responding(failed('no_leader'), other), givingUp);
  const error = (await store.batch([put, { ...put, key: 'other' }]).catch((error: unknown) => error)) as FlotillaError;
  const idempotencyKey = requests[0]?.headers['idempotency-key'];
  expect(error).toMatchObject({ code: 'no_leader', outcome, retryable: outcome === 'not_applied', idempotencyKey });
  expect(error.results).toMatchObject([{ error: { outcome: 'not_applied' } }, {}]);
});

it('a batch of gets is never unknown', async () => {
  const { store } = await receiving(undefined, responding(failed('no_leader')), givingUp);
  await expect(store.batch([get])).rejects.toMatchObject({ outcome: 'not_applied', retryable: true });
});

it('its error has results although no response had any', async () => {
  const { store } = await receiving(givingUp);
  const result = { type: 'failed', error: { code: 'no_leader', outcome: 'not_applied' } };
  await expect(store.batch([put, get])).rejects.toMatchObject({ code: 'no_leader', results: [result, result] });
});

it('its error has the results after an abort', async () => {
  const controller = new AbortController();
  const { store } = await receiving(responding(applied, failed('no_leader')), () => controller.abort());
  await expect(store.batch([put, put], { signal: controller.signal })).rejects.toMatchObject({
    code: 'aborted',
    outcome: 'unknown',
    results: [{ type: 'put' }, { error: { outcome: 'unknown' } }],
  });
});

it.each<ErrorCode>(['lease_not_found', 'idempotency_key_reused', 'value_too_large', 'internal_error'])(
  'it rejects at once if a write has failed with %s',
  async (code) => {
    const { store, requests } = await receiving(responding(applied, failed(code)));
    await expect(store.batch([put, put])).rejects.toMatchObject({ code, outcome: 'unknown' });
    expect(requests).toHaveLength(1);
  },
);

it('a failure that the state of a key explains stays a result', async () => {
  const codes = ['precondition_failed', 'not_an_integer', 'integer_overflow', 'value_too_large'] as const;
  const { store } = await receiving(responding(...codes.map(failed)));
  const increment = { op: 'increment', key: 'k' } as const;
  expect(await store.batch([put, increment, increment, get])).toMatchObject(codes.map((code) => ({ error: { code } })));
});

it('a write that has succeeded stays so if its replay fails', async () => {
  const { store } = await receiving(responding(applied, failed('no_leader')), responding(failed('no_leader'), applied));
  expect(await store.batch([put, { ...put, key: 'other' }])).toMatchObject([{ type: 'put' }, { type: 'put' }]);
});

it('a get never returns what it read before an earlier write of its key took effect', async () => {
  const { store } = await receiving(
    responding(failed('no_leader'), { ...applied, value: 'old' }),
    responding(applied, failed('no_leader')),
    responding(applied, { ...applied, value: 'v' }),
  );
  const [, read] = await store.batch([put, get]);
  expect(read.type === 'get' && read.entry?.text()).toBe('v');
});

it.each([
  ['gets another key if no write was applied', failed('session_expired'), 2],
  ['rejects if a write was applied', applied, 1],
])('a batch whose retry slot is refused %s', async (_, other, keys) => {
  const { store, requests } = await receiving(
    responding(other, failed('session_expired')),
    responding(applied, applied),
  );
  const [outcome] = await Promise.allSettled([store.batch([put, put])]);
  expect(outcome.status).toBe(keys === 2 ? 'fulfilled' : 'rejected');
  expect(new Set(requests.map(({ headers }) => headers['idempotency-key'])).size).toBe(keys);
});

it.each([1, 2, 3])('each operation runs once and in order if the result of entry %d is lost', async (lost) => {
  const { baseUrl, node } = await startServer();
  const execute = node.execute.bind(node);
  let entries = 0;
  node.execute = async (request, options) => {
    const outcome = await execute(request, options);
    const isLost = request.type === 'write' && ++entries === lost;
    return isLost ? { type: 'unknown', partition: onePartition, detail: 'Lost.' } : outcome;
  };
  const add = (by: number) => ({ op: 'increment', key: 'k', by }) as const;
  const results = await storeOf(baseUrl).batch([add(1), get, add(10), get]);
  const values = results.map((one) => (one.type === 'get' ? one.entry?.text() : 'value' in one && one.value));
  expect(values).toEqual(['1', '1', '11', '11']);
});
