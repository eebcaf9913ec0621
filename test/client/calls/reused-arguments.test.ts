/** A call uses what its arguments held when it was made, whatever the application does with them afterwards. */
import { expect, it, onTestFinished } from 'vitest';
import { FlotillaLevel } from '../../../src/libraries/adapters/level.ts';
import { connect, type Store } from '../../../src/client/connect.ts';
import { ownBytes } from '../../../src/client/calls/request-parts.ts';
import { bookmark, ok, refusal, startStub, watched, type StubNode } from '../support/stub-node.ts';

const stored = { status: 201, revision: 7, etag: '"1-7"', created: true };

/** Refuses the first request, so that retries are covered too. */
async function started(): Promise<{ node: StubNode; store: Store }> {
  const node = await startStub(({ url }, count) => {
    if (url.pathname === '/v1/sessions') return refusal('feature_not_enabled');
    if (url.pathname === '/v1/watch') return watched([{ event: 'synced', cursor: 'c' }, bookmark('c')]);
    return count === 1 ? refusal('no_leader') : ok({ ...stored, succeeded: true, results: [stored], items: [] });
  });
  const store = connect(node.url, { timeoutMs: 60_000 });
  onTestFinished(async () => {
    await store.close();
    await node.close();
  });
  return { node, store };
}

const sentTo = ({ requests }: StubNode) =>
  requests.map(({ url, body }) => `${url.pathname}${url.search} ${body}`).join();
const first = async (items: AsyncIterable<unknown>) => {
  await Promise.resolve();
  return items[Symbol.asyncIterator]().next();
};

type Use = (store: Store, bytes: Buffer, options: { prefix?: string; contentType?: string }) => Promise<unknown>;

it.each<[string, Use]>([
  ['the value of set', (store, bytes) => store.set('k', bytes)],
  ['the key of update', (store, bytes) => store.update(bytes, () => 'v')],
  ['a scan bound', (store, bytes) => first(store.scan({ start: bytes }))],
  ['a scan prefix', (store, bytes) => first(store.scan(bytes))],
  ['the options of scan', (store, _, options) => first(store.scan(Object.assign(options, { prefix: 'before' })))],
  ['a watched key', (store, bytes) => first(store.watch({ key: bytes, bookmarks: true }))],
  ['the prefix of a mirror', (store, bytes) => store.mirror(bytes)],
  ['the keys of getMany', (store, bytes) => store.getMany([...Array<string>(512).fill('k'), bytes], { atomic: false })],
])('%s is not read again', async (_, use) => {
  const { node, store } = await started();
  const [bytes, options] = [Buffer.from('before'), {}];
  const call = use(store, bytes, options);
  bytes.write('later!');
  Object.assign(options, { prefix: 'later!' });
  await call;
  expect(sentTo(node)).toContain('before');
  expect(sentTo(node)).not.toContain('later');
});

it('the options of update are not read again', async () => {
  const { node, store } = await started();
  const options = { ttl: 5 };
  const call = store.update('k', () => 'v', options);
  options.ttl = 6;
  await call;
  expect(sentTo(node)).toContain('ttl=5s');
});

it("Level's chained batch keeps the value of each put", async () => {
  const { node } = await started();
  const db = new FlotillaLevel<string, Buffer>(node.url, {
    namespace: 'n',
    valueEncoding: 'buffer',
    timeoutMs: 60_000,
  });
  onTestFinished(() => db.close());
  await db.open();
  const bytes = Buffer.from('before');
  const batch = db.batch().put('k', bytes);
  bytes.write('later!');
  await batch.write();
  expect(sentTo(node)).toContain('before');
});

it('calls that pass the same large value share one copy of it', () => {
  const value = Buffer.alloc(100_000);
  const copy = ownBytes(value);
  expect([copy === value, copy === ownBytes(value)]).toEqual([false, true]);
  value[99_999] = 1;
  expect([ownBytes(value).at(-1), copy.at(-1)]).toEqual([1, 0]);
});
