/** A host's own calls skip HTTP's framing and a guest's do not, so both must get the same results and errors. */
import { MessagePort } from 'node:worker_threads';
import { expect, it, onTestFinished, vi } from 'vitest';
import { FlotillaError, open, type Store } from '../../src/embedded/open.ts';
import { scratchDirectory } from './application.ts';

async function opened(directory: string): Promise<Store> {
  const store = await open(directory, { shared: true, timeoutMs: 30_000 });
  onTestFinished(() => store.close());
  return store;
}

const allBytes = Uint8Array.from({ length: 256 }, (_, byte) => byte);

const values: readonly (readonly [value: string | Uint8Array, contentType?: string])[] = [
  [''],
  ['ä€😀\r\n\r\n'],
  [allBytes],
  [allBytes.subarray(100, 200)],
  ...[16_383, 16_384, 16_385, 300_000].map((length) => [Buffer.alloc(length, allBytes)] as const),
  ['too large'.repeat(300_000)],
  ['padded', ' text/plain '],
  ['Latin-1', 'text/plain; name=ä'],
  ['a long header', `text/${'x'.repeat(5000)}`],
  ['too long a header', `text/${'x'.repeat(100_000)}`],
];

async function outcomeOf(call: Promise<unknown>): Promise<unknown> {
  try {
    return await call;
  } catch (error) {
    if (!(error instanceof FlotillaError)) throw error;
    return { code: error.code, status: error.status, outcome: error.outcome };
  }
}

async function exercise(store: Store): Promise<unknown[]> {
  const read = async (key: string): Promise<unknown> => {
    const entry = await store.get(key);
    return entry && [entry.value.toString('base64'), entry.contentType];
  };
  const outcomes: unknown[] = [];
  for (const [n, [value, contentType]] of values.entries()) {
    const key = `key/${n}/ä?#% `;
    outcomes.push(await outcomeOf(store.set(key, value, contentType ? { contentType } : {}).then(() => read(key))));
    outcomes.push(await store.has(key));
  }
  outcomes.push(await outcomeOf(store.set('key/0/ä?#% ', '', { ifMatch: '"1"' })));
  outcomes.push(await outcomeOf(store.increment('key/1/ä?#% ')));
  outcomes.push(await Promise.all(Array.from({ length: 200 }, (_, n) => read(`key/${n % 4}/ä?#% `))));
  for await (const { key, value } of store.scan({ prefix: 'key/' })) outcomes.push([key, value.length]);
  outcomes.push(await store.deletePrefix('key/'));
  return outcomes;
}

it('gives the host what a guest gets', async () => {
  const directory = scratchDirectory();
  const [host, guest] = [await opened(directory), await opened(directory)];
  const expected = await exercise(guest);
  expect(expected).toContainEqual([Buffer.from(allBytes).toString('base64'), 'application/octet-stream']);
  expect(await exercise(host)).toEqual(expected);
});

it('sends a read and a write as one message each, without framing', async () => {
  const store = await opened(scratchDirectory());
  await store.set('key', 'first');
  const posting = vi.spyOn(MessagePort.prototype, 'postMessage');
  onTestFinished(() => posting.mockRestore());
  await store.set('key', 'second');
  expect((await store.get('key'))?.text()).toBe('second');
  const sent = posting.mock.calls.map(([message]) => message as unknown).filter((one) => String(one).includes('/kv/'));
  expect(sent).toEqual([
    ['PUT', '/v1/kv/key', expect.any(String), 'second'],
    ['GET', '/v1/kv/key', expect.any(String), ''],
  ]);
});

it('gives up the place of a waiter whose call is aborted', async () => {
  const store = await opened(scratchDirectory());
  const lock = await store.lock('job');
  await expect(store.lock('job', { signal: AbortSignal.timeout(100) })).rejects.toMatchObject({ code: 'aborted' });
  const next = store.lock('job');
  await lock.release();
  expect((await next).signal.aborted).toBe(false);
});
