/** Several rate limiters on one cluster must neither lift nor reset each other's limits. */
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import express, { type RequestHandler } from 'express';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { FlotillaRateLimitStore } from '../../../src/client/adapters/express-rate-limit.ts';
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

it('refuses an undefined prefix', () => {
  // @ts-expect-error The prefix must be a string.
  expect(() => new FlotillaRateLimitStore(store, { prefix: undefined })).toThrow('prefix is undefined');
});

describe.each(packageNames['express-rate-limit'])('with %s, no login passes', (name) => {
  /** Version 7 throws the error of a store's `init`, and version 8 logs it. Returns the message. */
  async function refusalOf(general: FlotillaRateLimitStore, logins: FlotillaRateLimitStore): Promise<string> {
    const logged = vi.spyOn(console, 'error').mockReturnValue();
    onTestFinished(() => logged.mockRestore());
    const { rateLimit } = loadRateLimit(name);
    const limiters: RequestHandler[] = [rateLimit({ store: general, windowMs: 1000, limit: 100 })];
    try {
      limiters.push(rateLimit({ store: logins, windowMs: hourMs, limit: 3 }));
    } catch (error) {
      return String(error);
    }
    const app = express().set('env', 'test');
    const server = app.use(limiters, (_: unknown, response: express.Response) => response.end()).listen(0, '127.0.0.1');
    onTestFinished(() => void server.close());
    await once(server, 'listening');
    const response = await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
    expect(response.status).toBe(500);
    return response.text();
  }

  it('if limiters with different windows have the same prefix', async () => {
    const create = () => new FlotillaRateLimitStore(store, { prefix: 'same/' });
    expect(await refusalOf(create(), create())).toContain('own prefix');
  });

  it('if limiters with different windows have the same instance', async () => {
    const shared = new FlotillaRateLimitStore(store);
    expect(await refusalOf(shared, shared)).toContain('own prefix');
  });
});

it('refuses the later of two windows on separate connections, but only while both are in use', async () => {
  const [general, logins] = [limiter('same/', 60_000), limiter('same/', hourMs, newStore())];
  await general.increment('ada');
  await logins.increment('ada');
  await general.increment('ada');
  await expect(logins.increment('ada')).rejects.toThrow('own prefix');
  // A reloaded module leaves a limiter behind that gets no more hits.
  expect(await logins.increment('ada')).toMatchObject({ totalHits: 4 });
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
