/** The client against three real nodes or an embedded store. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { connect, FlotillaError, type Key, type ScanOptions, type Store } from '../../../src/client/connect.ts';
import { RequestsSeen } from '../support/requests-seen.ts';
import { clusterOnly, useStore } from '../support/store-setup.ts';

let store: Store;
let seen: RequestsSeen;
const setup = useStore({ partitions: 6, clientPerTest: true }, (current) => (store = current));
beforeEach(() => {
  seen = new RequestsSeen();
});
afterEach(() => seen.stop());

async function errorOf(promise: Promise<unknown>): Promise<FlotillaError> {
  const error = await promise.then(
    () => undefined,
    (caught: unknown) => caught,
  );
  expect(error).toBeInstanceOf(FlotillaError);
  return error as FlotillaError;
}

/** A key whose partition is not led by the first node that the client tries. */
async function keyLedElsewhere(): Promise<string> {
  for (let n = 0; ; n += 1) {
    const response = await setup.cluster.request('GET', `/v1/locate/elsewhere-${n}`);
    if ((response.json() as { leader: string }).leader !== 'n1') return `elsewhere-${n}`;
  }
}

async function mapFetched(): Promise<void> {
  await expect.poll(() => seen.all.filter(({ path }) => path.startsWith('/v1/cluster')).length).toBe(2);
}

describe('single keys', () => {
  it('are set, read, replaced and deleted', async () => {
    const startedAt = Date.now();
    const set = await store.set('plain', 'one', { contentType: 'text/plain', ttl: 3600 });
    expect(set).toMatchObject({ created: true, revision: expect.any(Number) as number });
    expect(set.expiresAt!.getTime() - Date.now()).toBeGreaterThan(3_500_000);
    const entry = await store.get('plain');
    expect(entry).toMatchObject({ revision: set.revision, etag: set.etag, contentType: 'text/plain' });
    expect(entry!.text()).toBe('one');
    // Each response converts log time to wall time, which is off by as long as its request took.
    const toleranceMs = 1000 + Date.now() - startedAt;
    expect(Math.abs(entry!.expiresAt!.getTime() - set.expiresAt!.getTime())).toBeLessThan(toleranceMs);
    expect(await store.set('plain', '')).toMatchObject({ created: false, expiresAt: undefined });
    expect((await store.get('plain'))!.value).toHaveLength(0);
    expect(await store.delete('plain')).toMatchObject({ deleted: true, revision: expect.any(Number) as number });
    expect(await store.delete('plain')).toEqual({ deleted: false, revision: undefined });
    expect(await store.get('plain')).toBeUndefined();
  });

  const bytes = Uint8Array.from({ length: 256 }, (_, i) => i);
  it.each<Key>([
    'a/b',
    '..',
    '.',
    'x/../y',
    '/',
    'a//b',
    ' ',
    '+%25?#&',
    '👍',
    '__proto__',
    '\0',
    bytes,
    Uint8Array.of(0xff),
  ])('take the key %o, and any bytes as a value', async (key) => {
    const value = Uint8Array.from(bytes).reverse();
    expect((await store.set(key, value)).created).toBe(true);
    expect((await store.get(key))!.value).toEqual(Buffer.from(value));
    expect((await store.delete(key)).deleted).toBe(true);
  });

  it('obey conditions, and the error has the current version', async () => {
    const { etag, revision } = await store.set('guarded', 'one', { ifNoneMatch: '*' });
    const again = await errorOf(store.set('guarded', 'two', { ifNoneMatch: '*' }));
    expect(again).toMatchObject({ code: 'precondition_failed', status: 412, outcome: 'not_applied', etag, revision });
    expect(again).toMatchObject({ retryable: false, requestId: expect.any(String) as string });
    const next = await store.set('guarded', 'two', { ifMatch: etag });
    expect(await errorOf(store.delete('guarded', { ifMatch: etag }))).toMatchObject({ etag: next.etag });
    expect(await errorOf(store.delete('absent', { ifMatch: '*' }))).toMatchObject({ code: 'precondition_failed' });
    expect((await store.delete('guarded', { ifMatch: next.etag })).deleted).toBe(true);
  });

  it('are written once under one idempotency key', async () => {
    const first = await store.set('once', 'one', { idempotencyKey: 'the-first' });
    await store.set('once', 'two');
    expect(await store.set('once', 'one', { idempotencyKey: 'the-first' })).toEqual(first);
    expect((await store.get('once'))!.text()).toBe('two');
    const other = await errorOf(store.set('once', 'three', { idempotencyKey: 'the-first' }));
    expect(other).toMatchObject({ code: 'idempotency_key_reused', status: 422, idempotencyKey: 'the-first' });
  });

  it('are refused before anything is sent if an argument is invalid', async () => {
    const wrong = [
      store.get(''),
      store.auth.putRole('r', { read: [''], rate: NaN }),
      store.txn({ compare: [{ key: 'x', value: 'y', revision: NaN }] }),
      store.set('\ud800', 'x'),
      store.set('x', 'y', { idempotencyKey: 'a b' }),
      store.get('x', { timeoutMs: 0 }),
      store.set('x', 7 as unknown as string),
      store.set('x', 'y', { contentType: 'text/plain\r\nX: y' }),
      store.delete('x', { ifMatch: '"\u2603"' }),
    ];
    for (const call of wrong)
      expect(await errorOf(call)).toMatchObject({ code: 'invalid_argument', status: undefined });
    expect(seen.all).toEqual([]);
    expect(await errorOf(store.set('x', 'y', { ttl: 'soon' }))).toMatchObject({ code: 'invalid_ttl', status: 400 });
  });
});

describe('many keys', () => {
  it('are written and read in one batch, each with its own result', async () => {
    const odd = Uint8Array.of(0xff, 0);
    const results = await store.batch([
      { op: 'put', key: 'batch/a', value: 'one', ttl: 60 },
      { op: 'put', key: odd, value: odd, contentType: 'image/png' },
      { op: 'get', key: 'batch/a' },
      { op: 'get', key: odd },
      { op: 'put', key: 'batch/a', value: 'two', ifNoneMatch: '*' },
      { op: 'delete', key: 'batch/a' },
      { op: 'delete', key: 'batch/a' },
      { op: 'get', key: 'batch/a' },
    ]);
    expect(results).toMatchObject([
      { type: 'put', created: true, expiresAt: expect.any(Date) as Date },
      { type: 'put', created: true, expiresAt: undefined },
      { type: 'get', entry: { value: Buffer.from('one'), expiresAt: expect.any(Date) as Date } },
      { type: 'get', entry: { value: Buffer.from(odd), contentType: 'image/png' } },
      { type: 'failed', error: { code: 'precondition_failed', status: 412, outcome: 'not_applied' } },
      { type: 'delete', deleted: true },
      { type: 'delete', deleted: false },
      { type: 'get', entry: undefined },
    ]);
    const put = results[0];
    const failed = results[4];
    expect(put.type === 'put' && failed.type === 'failed' && failed.error.etag === put.etag).toBe(true);
  });
});

describe('a scan', () => {
  const keysOf = async (options: ScanOptions): Promise<Key[]> => {
    const keys: Key[] = [];
    for await (const { key } of store.scan({ ...options, keysOnly: true })) keys.push(key);
    return keys;
  };

  it('returns the keys of the range in order, across all partitions and pages', async () => {
    const names = Array.from({ length: 40 }, (_, n) => `scan/${String(n).padStart(2, '0')}`);
    const puts = names.map((key) => ({ op: 'put', key, value: `of ${key}`, ttl: 600 }) as const);
    await store.batch([...puts, { op: 'put', key: Buffer.from('scan/\xff', 'latin1'), value: 'odd' }]);
    const all = [...names, Buffer.from('scan/\xff', 'latin1')];
    expect(await keysOf({ prefix: 'scan/', pageSize: 7 })).toEqual(all);
    expect(await keysOf({ prefix: 'scan/', pageSize: 7, reverse: true })).toEqual(all.toReversed());
    expect(await keysOf({ prefix: 'scan/', pageSize: 7, limit: 10 })).toEqual(names.slice(0, 10));
    expect(await keysOf({ start: 'scan/05', end: 'scan/09' })).toEqual(names.slice(5, 9));
    expect(await keysOf({ prefix: 'nothing/here' })).toEqual([]);
    const entries: string[] = [];
    for await (const { key, text, etag, expiresAt } of store.scan({ prefix: 'scan/1', pageSize: 3 })) {
      entries.push(text());
      expect((await store.get(key))!.etag).toBe(etag);
      expect(expiresAt!.getTime()).toBeGreaterThan(Date.now());
    }
    expect(entries).toEqual(names.slice(10, 20).map((key) => `of ${key}`));
  });

  it('is refused with the reason', async () => {
    const scan = async (options: ScanOptions): Promise<unknown> => keysOf(options);
    expect(await errorOf(scan({ start: 'x'.repeat(1025) }))).toMatchObject({ status: 400, outcome: 'not_applied' });
  });
});

clusterOnly.describe('a stale read', () => {
  it('reports its staleness on every node', async () => {
    await store.set('stale', 'one');
    expect((await store.get('stale'))!.stalenessMs).toBeUndefined();
    const fallback = await store.get('stale', { fallback: 'stale' });
    expect([fallback!.text(), fallback!.stalenessMs]).toEqual(['one', undefined]);
    for (const { url } of setup.cluster.nodes) {
      const one = connect(url);
      const stale = () => one.get('stale', { consistency: 'stale', maxStalenessMs: 2000 });
      await expect.poll(async () => (await stale())?.text()).toBe('one');
      const { stalenessMs } = (await stale())!;
      expect(stalenessMs).toBeGreaterThanOrEqual(0);
      expect(stalenessMs).toBeLessThanOrEqual(2000);
      await one.close();
    }
    expect(await errorOf(store.get('stale', { maxStalenessMs: 5 }))).toMatchObject({ code: 'invalid_request' });
  });
});

clusterOnly.describe('the route to the leader', () => {
  it('is learned from a forwarded request, without a redirect', async () => {
    const key = await keyLedElsewhere();
    await store.set(key, 'one');
    await mapFetched();
    const first = seen.takeKeyRequests();
    expect(first.map(({ status }) => status)).toEqual([201]);
    // The first node forwards requests until each leader's address has been probed.
    const nodesUsed = async () => {
      for (let n = 0; n < 30; n += 1) await store.set(`learned-${n}`, 'x');
      return new Set(seen.all.filter(({ method }) => method === 'PUT').map(({ node }) => node)).size;
    };
    await expect.poll(nodesUsed).toBe(3);
    await store.set(key, 'two');
    const later = seen.takeKeyRequests();
    expect(later.filter(({ status }) => status === 307)).toEqual([]);
    expect(later.at(-1)!.node).not.toBe(first[0]!.node);
  });

  it('is found again after a leadership transfer', async () => {
    const key = await keyLedElsewhere();
    const lastNode = async () => (await store.set(key, 'one'), seen.takeKeyRequests().at(-1)?.node);
    await store.set(key, 'one');
    await mapFetched();
    await expect.poll(lastNode).not.toBe(setup.cluster.nodes[0]!.url);
    const located = (await setup.cluster.request('GET', `/v1/locate/${key}`)).json() as { partition: number };
    const leader = `/v1/cluster/partitions/${located.partition}/leader`;
    const moved = await setup.cluster.request('POST', leader, {
      body: JSON.stringify({ nodeId: 'n1' }),
      headers: { 'content-type': 'application/json' },
    });
    expect(moved.status).toBe(200);
    seen.takeKeyRequests();
    await store.set(key, 'two');
    await store.set(key, 'three');
    const requests = seen.takeKeyRequests();
    expect(requests.map(({ status }) => status)).toEqual([200, 200]);
    expect(requests.map(({ node }) => node === setup.cluster.nodes[0]!.url)).toEqual([false, true]);
  });
});

clusterOnly.describe('the status of the cluster', () => {
  it('is returned', async () => {
    const { nodes, partitions } = await store.status();
    expect(nodes.map(({ nodeId, state }) => `${nodeId} ${state}`)).toEqual(['n1 up', 'n2 up', 'n3 up']);
    expect(partitions).toHaveLength(6);
    expect(partitions.every(({ leader }) => leader !== null)).toBe(true);
  });
});

describe('a closed store', () => {
  clusterOnly.it('ends calls that wait for a connection, too', async () => {
    const narrow = connect(setup.cluster.nodes[0]!.url, { connectionsPerNode: 1 });
    const waiting = Array.from({ length: 5 }, (_, n) => errorOf(narrow.get(`narrow/${n}`)));
    await narrow.close();
    for (const error of await Promise.all(waiting)) expect(error.code).toBe('closed');
  });

  it('refuses calls, and ends the reads in flight', async () => {
    const waiting = errorOf(store.get('late'));
    await store.close();
    expect(await waiting).toMatchObject({ code: 'closed' });
    expect(await errorOf(store.get('late'))).toMatchObject({ code: 'closed', outcome: 'not_applied' });
  });
});

describe('counters and TTL renewal', () => {
  it('count by any 64-bit amount, and watchers see each value', async () => {
    const from = await store.watchCursor({ key: 'count' });
    const first = await store.increment('count', { ttl: '1h' });
    expect(first).toMatchObject({ value: '1', expiresAt: expect.any(Date) as Date });
    const renewed = await store.touch('count', 7200);
    expect(renewed).toMatchObject({ touched: true, etag: first.etag });
    expect(renewed.expiresAt!.getTime() - first.expiresAt!.getTime()).toBeGreaterThan(3_000_000);
    expect((await store.increment('count', -3)).value).toBe('-2');
    expect((await store.increment('count', { by: 2n ** 62n })).value).toBe('4611686018427387902');
    const values: string[] = [];
    for await (const event of store.watch({ key: 'count', from })) {
      if (values.push(event.type === 'put' ? event.text() : event.type) === 3) break;
    }
    expect(values).toEqual(['1', '-2', '4611686018427387902']);
  });

  it('report their failures', async () => {
    await store.set('word', 'abc');
    const refused = await errorOf(store.increment('word', { idempotencyKey: 'mine' }));
    expect(refused).toMatchObject({ code: 'not_an_integer', outcome: 'not_applied', retryable: false });
    expect((await store.touch('no such key', '1m')).touched).toBe(false);
    for (const by of [0.5, NaN, 2 ** 53, 2n ** 63n]) {
      expect((await errorOf(store.increment('count', by))).code).toBe('invalid_argument');
    }
    expect((await errorOf(store.touch('word', { ttl: 5 } as never))).code).toBe('invalid_argument');
  });

  it('work in a batch', async () => {
    const results = await store.batch([
      { op: 'increment', key: 'batched', by: 4 },
      { op: 'touch', key: 'batched', ttl: '1m' },
      { op: 'touch', key: 'batched', ttl: '1m', ifMatch: '"1-1"' },
    ]);
    expect(results).toMatchObject([
      { type: 'increment', value: '4' },
      { type: 'touch', touched: true },
      { type: 'failed', error: { code: 'precondition_failed' } },
    ]);
  });
});
