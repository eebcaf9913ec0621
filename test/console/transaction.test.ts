/** What the console's transaction sends, and when its function runs again. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { problem, type ErrorCode } from '../../src/api/errors.ts';
import type { QueueTx } from '../../src/libraries/queue/jobs/port.ts';
import { keyFromText } from '../../src/console/keys/key.ts';
import { runTransaction } from '../../src/console/queues/transaction.ts';

const decided = (succeeded: boolean) => async () => Response.json({ succeeded });
const refused = (code: ErrorCode) => async () => {
  const body = problem({ code, detail: 'Failed.', requestId: 'r1' });
  return Response.json(body, { status: body.status });
};

/** The first commit gets `respond`'s response, and a second one succeeds. */
function stubFetch(respond: () => Promise<Response>) {
  const fetch = vi.fn<(url: string, request: { body: string }) => Promise<Response>>(decided(true));
  onTestFinished(() => void vi.unstubAllGlobals());
  vi.stubGlobal('location', new URL('http://localhost/console'));
  vi.stubGlobal('fetch', fetch.mockImplementationOnce(respond));
  return fetch;
}

/** Runs a function that reads two keys. */
function start(respond: () => Promise<Response>) {
  const fetch = stubFetch(respond);
  const store = {
    get: async (key: string) => (key === 'present' ? { etag: '"1-7"', text: () => '' } : undefined),
    keys: async () => [],
  };
  const run = vi.fn(async (tx: QueueTx) => {
    await Promise.all([tx.get('present'), tx.get('absent')]);
    tx.delete('other');
  });
  return { ended: runTransaction({ store, storedKey: keyFromText }, run), run, fetch };
}

it('the commit compares every key that the function has read', async () => {
  const { ended, fetch } = start(decided(true));
  await ended;
  expect(JSON.parse(fetch.mock.calls[0]![1].body)).toEqual({
    compare: [
      { keyBase64: btoa('present'), etag: '"1-7"' },
      { keyBase64: btoa('absent'), exists: false },
    ],
    then: [{ keyBase64: btoa('other'), op: 'delete' }],
  });
});

it.each<[string, (tx: QueueTx) => unknown]>([
  ['does nothing else', () => undefined],
  ['reads it again', (tx) => tx.get('key')],
  ['deletes it', (tx) => tx.delete('key')],
  ['replaces it', (tx) => tx.set('key', 'new', { contentType: 'text/plain' })],
])('the commit compares the first version of a key that the function has read if it then %s', async (_, next) => {
  const fetch = stubFetch(decided(true));
  let revision = 0;
  const store = { get: async () => ({ etag: `"1-${(revision += 1)}"`, text: () => '' }), keys: async () => [] };
  await runTransaction({ store, storedKey: keyFromText }, (tx) => tx.get('key').then(() => next(tx)));
  expect(fetch).toHaveBeenCalledOnce();
  expect(JSON.parse(fetch.mock.calls[0]![1].body)).toMatchObject({ compare: [{ etag: '"1-1"' }] });
});

it.each([
  ['a failed comparison', decided(false)],
  ['a conflict', refused('txn_conflict')],
])('the function runs again after %s', async (_, respond) => {
  const { ended, run } = start(respond);
  await ended;
  expect(run).toHaveBeenCalledTimes(2);
});

it.each([
  ['a timeout in the node', refused('outcome_unknown')],
  ['a lost response', () => Promise.reject(new TypeError('Failed to fetch'))],
])('the function does not run again after %s', async (_, respond) => {
  const { ended, run } = start(respond);
  await expect(ended).rejects.toMatchObject({ mayApply: true });
  expect(run).toHaveBeenCalledOnce();
});
