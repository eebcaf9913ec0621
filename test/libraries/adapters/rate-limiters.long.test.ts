/** Several rate limiters on one cluster must neither lift nor reset each other's limits. */
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import express from 'express';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { FlotillaRateLimitStore } from '../../../src/libraries/adapters/express-rate-limit.ts';
import { connect, type Store } from '../../../src/client/connect.ts';
import { startCluster, type TestCluster } from '../../start-cluster.ts';
import { loadRateLimit, packageNames } from './versions.ts';

const hourMs = 3_600_000;
let cluster: TestCluster;
let store: Store;
let tests = 0;

/** Each test has a namespace of its own. */
function newStore(): Store {
  const connected = connect(cluster.nodes[0]!.url, { timeoutMs: 30_000 });
  onTestFinished(() => connected.close());
  return connected.namespace(`${tests}/`);
}

beforeAll(async () => void (cluster = await startCluster({ nodes: 1, partitions: 2 })));
afterAll(() => cluster.close());
beforeEach(() => {
  tests += 1;
  store = newStore();
});

function limiter(prefix: string, windowMs = hourMs, on = store): FlotillaRateLimitStore {
  const hits = new FlotillaRateLimitStore(on, { prefix });
  hits.init({ windowMs });
  return hits;
}

it('refuses a second limiter with the default prefix on one store', async () => {
  const first = new FlotillaRateLimitStore(store.namespace('a/b/'));
  const sameKeys = store.namespace('a/').namespace('b/');
  expect(() => new FlotillaRateLimitStore(sameKeys)).toThrow(/own prefix.*prefix: 'rate-limit\/'/);
  first.init({ windowMs: hourMs });
  await first.increment('ada');
  expect(await limiter('rate-limit/', hourMs, sameKeys).increment('ada')).toMatchObject({ totalHits: 2 });
  expect(await store.has('a/b/rate-limit/ada')).toBe(true);
  expect(() => new FlotillaRateLimitStore(store.namespace('other/'))).not.toThrow();
});

it('releases the default prefix when its limiter shuts down', () => {
  const first = new FlotillaRateLimitStore(store);
  limiter('rate-limit/').shutdown();
  expect(() => new FlotillaRateLimitStore(store)).toThrow('shutdown()');
  first.shutdown();
  expect(() => new FlotillaRateLimitStore(store)).not.toThrow();
  first.shutdown();
  expect(() => new FlotillaRateLimitStore(store)).toThrow('default prefix');
});

it('refuses an undefined prefix', () => {
  // @ts-expect-error The prefix must be a string.
  expect(() => new FlotillaRateLimitStore(store, { prefix: undefined })).toThrow('prefix is undefined');
});

describe.each(packageNames['express-rate-limit'])('with %s, three of eight logins pass', (name) => {
  const expected = [200, 200, 200, 429, 429, 429, 429, 429];

  async function statusesOf(general: FlotillaRateLimitStore, logins: FlotillaRateLimitStore): Promise<number[]> {
    const { rateLimit } = loadRateLimit(name);
    const common = { passOnStoreError: true, validate: false };
    const app = express();
    app.use(rateLimit({ ...common, store: general, windowMs: 1000, limit: 100 }));
    app.use(rateLimit({ ...common, store: logins, windowMs: hourMs, limit: 3 }));
    const server = app.use((_, response) => void response.end()).listen(0, '127.0.0.1');
    onTestFinished(() => void server.close());
    await once(server, 'listening');
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const statuses: number[] = [];
    while (statuses.length < expected.length) statuses.push((await fetch(url)).status);
    return statuses;
  }

  it('if limiters with different windows have the same prefix', async () => {
    const create = () => new FlotillaRateLimitStore(store, { prefix: 'same/' });
    expect(await statusesOf(create(), create())).toEqual(expected);
  });
});

describe('limiters with one prefix and different windows', () => {
  it('count a burst of first hits separately, also on separate connections', async () => {
    const limiters = [limiter('same/', hourMs), limiter('same/', 2 * hourMs, newStore())];
    await Promise.all(limiters.map((hits) => hits.get('ada')));
    await Promise.all(limiters.flatMap((hits) => Array.from({ length: 20 }, () => hits.increment('ada'))));
    for (const hits of limiters) expect(await hits.get('ada')).toMatchObject({ totalHits: 20 });
  });

  it('undo and reset only their own hits', async () => {
    const [first, second] = [limiter('same/', hourMs), limiter('same/', 2 * hourMs)];
    for (const hits of [first, first, second, second]) await hits.increment('ada');
    await second.decrement('ada');
    expect([await first.get('ada'), await second.get('ada')]).toMatchObject([{ totalHits: 2 }, { totalHits: 1 }]);
    await second.resetKey('ada');
    expect([await first.get('ada'), await second.get('ada')]).toMatchObject([{ totalHits: 2 }, undefined]);
    await second.increment('ada');
    await first.resetKey('ada');
    expect(await second.increment('ada')).toMatchObject({ totalHits: 2 });
  });

  it('let no client name the counter of another', async () => {
    const [first, second] = [limiter('same/', hourMs), limiter('same/', 2 * hourMs)];
    await first.increment('ada');
    await first.increment(`window=${2 * hourMs}/ada`);
    expect(await second.increment('ada')).toMatchObject({ totalHits: 1 });
  });
});

describe('resetAll', () => {
  it('keeps the counts of a limiter with a longer prefix, and keys that are no counts', async () => {
    const [general, logins] = [limiter('rate-limit/'), limiter('rate-limit/login/')];
    const clients = ['2001:db8::/56', ...Array.from({ length: 300 }, (_, n) => `client${n}`)];
    await Promise.all([logins.increment('ada'), ...clients.map((client) => general.increment(client))]);
    await store.set('rate-limit/maximum', '100');
    await store.set('rate-limit/note', 'text', { ttl: '1h' });
    await general.resetAll();
    expect([await logins.get('ada'), await store.count('rate-limit/')]).toMatchObject([{ totalHits: 1 }, 3]);
  });

  it('is refused if the prefix may be the start of another name', async () => {
    const warned = vi.spyOn(process, 'emitWarning').mockReturnValue();
    onTestFinished(() => warned.mockRestore());
    await limiter('tenant12', hourMs, newStore()).increment('ada');
    const hits = limiter('tenant1');
    await hits.increment('ada');
    await expect(hits.resetAll()).rejects.toThrow('deletePrefix("tenant1")');
    expect(await store.count('tenant')).toBe(2);
  });
});
