/** An error says `not_applied` only when no attempt of the call can have taken effect. */
import { afterEach, describe, expect, it, vi } from 'vitest';
import { errorTable, problem, type ErrorCode } from '../../../src/api/errors.ts';
import { Caller } from '../../../src/client/calls/caller.ts';
import { labelledError } from '../../../src/client/calls/outcome.ts';
import type { BatchResult, FlotillaError, Store, Tx } from '../../../src/client/connect.ts';
import { ok, refusal, startStub, written, type Script } from '../support/stub-node.ts';
import { closeAll, storeOf, toClose } from '../watch/watch-stub.ts';

afterEach(closeAll);

async function storeReceiving(...responses: ReturnType<Script>[]): Promise<Store> {
  const node = await startStub((_, count) => responses[count - 1]);
  toClose.push(node);
  return storeOf(node.url);
}

/** The wait exceeds the deadline, so the client gives up at once. */
const noLeader = refusal('no_leader', { 'Retry-After': '60' });
const put = { op: 'put', key: 'k', value: 'v' } as const;
const applied = { status: 200, revision: 7 };
const failed = (code: ErrorCode, more = {}) => ({
  error: problem({ code, detail: 'Failed.', requestId: 'r1', ...more }),
});
const batchFailing = (...codes: ErrorCode[]) => ok({ results: codes.map((code) => failed(code)) });
const rejectedResults = (batch: Promise<BatchResult[]>) =>
  batch.then(
    () => undefined,
    (error: unknown) => (error as FlotillaError).results,
  );

describe.each<[string, ReturnType<Script>]>([
  ['a lost response', undefined],
  ['a truncated response', 'torn'],
  ['a timeout in the node', refusal('outcome_unknown')],
  ['a timeout in a proxy', { status: 504 }],
])('after %s', (_, first) => {
  it('the writes of a batch are unknown unless the log decided them', async () => {
    const second = batchFailing('no_leader', 'overloaded', 'precondition_failed', 'no_leader');
    const store = await storeReceiving(first, second, noLeader);
    expect(
      await rejectedResults(store.batch([put, { op: 'delete', key: 'k' }, put, { op: 'get', key: 'k' }])),
    ).toMatchObject([
      { error: { outcome: 'unknown', retryable: false } },
      { error: { outcome: 'unknown', retryable: false } },
      { error: { outcome: 'not_applied' } },
      { error: { outcome: 'not_applied', retryable: true, idempotencyKey: undefined } },
    ]);
  });

  it('a write whose session has expired is unknown, and is not sent under another key', async () => {
    const store = await storeReceiving(first, refusal('session_expired'), written);
    await expect(store.set('k', 'v')).rejects.toMatchObject({ code: 'session_expired', outcome: 'unknown' });
  });

  it('a transaction whose retry meets a conflict is unknown, and its function does not run again', async () => {
    const conflict = refusal('txn_conflict', {}, { retryable: false });
    const store = await storeReceiving(first, conflict, ok({ succeeded: true, results: [applied] }));
    const run = vi.fn((tx: Tx) => tx.set('k', 'v'));
    await expect(store.transaction(run)).rejects.toMatchObject({ outcome: 'unknown' });
    expect(run).toHaveBeenCalledOnce();
  });

  it('a write that is aborted between two attempts is unknown', async () => {
    const node = await startStub((_, count) => (count === 1 ? first : refusal('no_leader')));
    const caller = new Caller({ servers: [node.url], connectionsPerNode: 1, failFast: false });
    toClose.push(node, { close: async () => caller.close() });
    const controller = new AbortController();
    const limits = { timeoutMs: 30_000, signal: controller.signal, onNoLeader: () => controller.abort() };
    const writing = caller.call({ method: 'DELETE', path: '/v1/kv/k', idempotencyKey: 'key', ...limits });
    await expect(writing).rejects.toMatchObject({ code: 'aborted', outcome: 'unknown' });
  });

  it('the write of a batch that was resent for a locked key is unknown when its time is up', async () => {
    const locked = ok({ results: [applied, failed('txn_conflict', { stalled: true })] });
    const store = await storeReceiving(locked, first, noLeader);
    expect(await rejectedResults(store.batch([put, put]))).toMatchObject([
      { type: 'put' },
      { error: { outcome: 'unknown' } },
    ]);
  });

  it('a leadership transfer is unknown and safe to repeat', async () => {
    const store = await storeReceiving(first, noLeader);
    await expect(store.cluster.moveLeader(1, 'n2')).rejects.toMatchObject({ outcome: 'unknown', retryable: true });
  });
});

it('only the errors that the log records settle a write that may have been applied', () => {
  const settling = Object.keys(errorTable).filter((code) => {
    const last = { code, detail: 'Failed.', outcome: 'not_applied', retryable: false } as const;
    return labelledError(last, { idempotencyKey: 'key' }, true).outcome === 'not_applied';
  });
  expect(settling.toSorted()).toEqual([
    'idempotency_key_reused',
    'integer_overflow',
    'key_not_found',
    'not_an_integer',
    'precondition_failed',
  ]);
});

it('a write with a supplied idempotency key is unknown until the log decides it', async () => {
  const store = await storeReceiving(
    noLeader,
    noLeader,
    batchFailing('no_leader'),
    noLeader,
    refusal('precondition_failed'),
  );
  const options = { idempotencyKey: 'used-before' };
  const error = { outcome: 'unknown', retryable: true, ...options };
  await expect(store.set('k', 'v', options)).rejects.toMatchObject(error);
  await expect(store.delete('k', options)).rejects.toMatchObject(error);
  await expect(store.batch([put], options)).rejects.toMatchObject({ ...error, results: [{ error }] });
  await expect(store.set('k', 'v', options)).rejects.toMatchObject({ outcome: 'not_applied' });
  await store.close();
  await expect(store.set('k', 'v', options)).rejects.toMatchObject({ code: 'closed', outcome: 'unknown' });
});

it('a write with a supplied idempotency key is unknown if the session of that key has expired', async () => {
  const store = await storeReceiving(refusal('session_expired'));
  await expect(store.set('k', 'v', { idempotencyKey: 'used-before' })).rejects.toMatchObject({ outcome: 'unknown' });
});

it('a write that is aborted in flight is unknown', async () => {
  const controller = new AbortController();
  const store = await storeReceiving(() => controller.abort());
  const writing = store.set('k', 'v', { signal: controller.signal });
  await expect(writing).rejects.toMatchObject({ code: 'aborted', outcome: 'unknown' });
});

it('a batch that is resent for a locked key keeps what its first attempt did, or may have done', async () => {
  const first = ok({ results: [applied, failed('outcome_unknown'), failed('txn_conflict', { stalled: true })] });
  const second = ok({ results: [failed('no_leader'), failed('no_leader'), applied] });
  const store = await storeReceiving(first, second, noLeader);
  expect(await rejectedResults(store.batch([put, put, put]))).toMatchObject([
    { type: 'put' },
    { error: { outcome: 'unknown' } },
    { type: 'put' },
  ]);
});

it('a call whose attempts were all refused is not applied', async () => {
  const store = await storeReceiving(refusal('overloaded'), batchFailing('no_leader'), noLeader, noLeader);
  const error = { outcome: 'not_applied', retryable: true };
  await expect(store.batch([put])).rejects.toMatchObject({ ...error, results: [{ error }] });
  await expect(store.cluster.moveLeader(1, 'n2')).rejects.toMatchObject(error);
});

it.each(['The disk stalled', 'The disk stalled.'])(
  'advice follows the detail "%s" as a new sentence',
  async (detail) => {
    const body = JSON.stringify(problem({ code: 'internal_error', detail, requestId: 'r1' }));
    const store = await storeReceiving({ ...refusal('internal_error'), body });
    await expect(store.set('k', 'v')).rejects.toThrow(/^The disk stalled\. The write may have been applied/);
  },
);
