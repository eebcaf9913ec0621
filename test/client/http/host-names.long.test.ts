/** Nodes with host names, while DNS misbehaves. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { connect, type ConnectOptions, type Store } from '../../../src/client/connect.ts';
import { FakeDns } from '../../network/sockets/fake-dns.ts';
import { backedUp, ok, put, startStub, watched, written } from '../support/stub-node.ts';

async function storeAt(hosts: readonly string[], options: ConnectOptions): Promise<Store> {
  const node = await startStub(({ url, method }) => {
    if (url.pathname === '/v1/watch') return watched([put('k', 'v', 'c1')]);
    if (url.pathname === '/v1/backup') return backedUp;
    const answer = method === 'PUT' ? written : ok({});
    return { ...answer, headers: { ...answer.headers, Connection: 'close' } };
  });
  const store = connect(
    hosts.map((host) => node.url.replace('127.0.0.1', host)),
    options,
  );
  onTestFinished(() => store.close().then(() => node.close()));
  return store;
}

async function first(items: AsyncIterable<unknown>): Promise<unknown> {
  for await (const item of items) return item;
  throw new Error('the stream is empty');
}

const patient = { timeoutMs: 30_000, failFast: true };
const dead = ['a.test', 'b.test', 'c.test'];

describe.each([
  ['a write', (store: Store) => store.set('k', 'v')],
  ['a watch', (store: Store) => first(store.watch({ prefix: 'k' }))],
  ['a backup', (store: Store) => first(store.backup())],
])('%s', (_, call) => {
  it('uses the one name that resolves late, and looks up each name once', async () => {
    const dns = FakeDns.install();
    const result = call(await storeAt(['late.test', ...dead], patient));
    await expect.poll(() => new Set(dns.lookups).size).toBe(4);
    dns.set('late.test', ['127.0.0.1']);
    await result;
    expect(dead.map((host) => dns.count(host))).toEqual([1, 1, 1]);
  });

  it('skips names whose lookup hangs', async () => {
    FakeDns.install({ 'good.test': ['127.0.0.1'] });
    const hanging = Array.from({ length: 40 }, (_item, at) => `n${at}.test`);
    await call(await storeAt([...hanging, 'good.test'], patient));
  });

  it('outlasts a temporary failure, even with failFast', async () => {
    const dns = FakeDns.install({ 'a.test': 'EAI_AGAIN' });
    const result = call(await storeAt(['a.test'], patient));
    await Promise.race([result, expect.poll(() => dns.count('a.test')).toBeGreaterThan(1)]);
    dns.set('a.test', ['127.0.0.1']);
    await result;
  });

  it.each([
    [undefined, 'got no response'],
    ['EAI_AGAIN', 'failed: EAI_AGAIN'],
    ['ENOTFOUND', 'failed: no such host'],
  ] as const)('blames DNS after %s', async (record, problem) => {
    FakeDns.install().set('a.test', record);
    await expect(call(await storeAt(['a.test'], { timeoutMs: 300 }))).rejects.toMatchObject({
      ...{ code: 'unreachable', outcome: 'not_applied' },
      message: expect.stringContaining(`DNS lookup of a.test ${problem}`) as string,
    });
  });
});

it('connects to the last known address while lookups hang', async () => {
  const dns = FakeDns.install({ 'a.test': ['127.0.0.1'] });
  const store = await storeAt(['a.test'], patient);
  await store.set('k', 'v');
  dns.set('a.test', undefined);
  for (const before = dns.count('a.test'); dns.count('a.test') === before;) await store.set('k', 'v');
  await store.set('k', 'v');
});

it('stops waiting for DNS when the store closes', async () => {
  const dns = FakeDns.install();
  const store = await storeAt(['a.test'], { timeoutMs: 60_000 });
  const result = expect(store.get('k')).rejects.toMatchObject({ code: 'closed' });
  await expect.poll(() => dns.lookups).toEqual(['a.test']);
  await store.close();
  await result;
});
