/** Reads of many keys show one instant, through the client and over HTTP, on real nodes and beside writers. */
import { beforeAll, describe, expect, it } from 'vitest';
import { connect, type Store } from '../../../src/client/connect.ts';
import { startCluster, type TestCluster } from '../../start-cluster.ts';

const accounts = Array.from({ length: 300 }, (_, n) => `account/${String(n).padStart(3, '0')}`);
const total = 100 * accounts.length;

const sumOf = (entries: Iterable<{ text(): string } | undefined>): number =>
  [...entries].reduce((sum, entry) => sum + Number(entry?.text() ?? 0), 0);

const fill = (store: Store, keys: readonly string[], value = '100') =>
  Promise.all(keys.map((key) => store.set(key, value)));

/** Moves money, and renames a token, until it is disposed of. */
async function transfers(store: Store): Promise<AsyncDisposable & { done(): number }> {
  await fill(store, accounts);
  await store.set('token/0', '');
  let [isStopped, done] = [false, 0];
  const transfer = async (worker: number): Promise<void> => {
    for (let n = 0; !isStopped; n += 1, done += 1) {
      const from = (n * 7 + worker * 101) % accounts.length;
      const renames = [
        { op: 'delete', key: `token/${n}` },
        { op: 'put', key: `token/${n + 1}`, value: '' },
      ] as const;
      await store.txn({
        then: [
          { op: 'increment', key: accounts[from]!, by: -3 },
          { op: 'increment', key: accounts[(from + 149) % accounts.length]!, by: 3 },
          ...(worker === 0 ? renames : []),
        ],
      });
    }
  };
  const running = Promise.all([0, 1, 2].map(transfer));
  return {
    done: () => done,
    async [Symbol.asyncDispose]() {
      isStopped = true;
      await running;
    },
  };
}

describe.each([
  { nodes: 3, partitions: 12 },
  { nodes: 1, partitions: 1 },
])('$nodes nodes with $partitions partitions', (shape) => {
  let cluster: TestCluster;
  let root: Store;
  beforeAll(async () => {
    cluster = await startCluster(shape);
    root = connect(cluster.nodes[0]!.url, { timeoutMs: 60_000 });
    return () => root.close().finally(() => cluster.close());
  });

  async function metric(name: string): Promise<number> {
    const texts = await Promise.all(cluster.nodes.map(async ({ url }) => (await fetch(`${url}/metrics`)).text()));
    const lines = texts.flatMap((text) => text.split('\n')).filter((line) => line.startsWith(name));
    return lines.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0);
  }

  it('scans, pages, streams, counts and transactions add up beside transfers', async () => {
    const store = root.namespace('bank/');
    await using writers = await transfers(store);
    for (let round = 0; round < 8 || writers.done() < 100; round += 1) {
      expect(sumOf(await Array.fromAsync(store.scan('account/')))).toBe(total);
      expect(sumOf(await Array.fromAsync(store.scan('account/', { reverse: true, pageSize: 70 })))).toBe(total);
      expect(sumOf((await store.page('account/', { limit: 1000 })).entries)).toBe(total);
      expect(await store.count('token/')).toBe(1);
      expect(sumOf(await store.getMany([...accounts, ...accounts, ...accounts, ...accounts]))).toBe(4 * total);
      expect(await store.transaction(async (tx) => sumOf(await Array.fromAsync(tx.scan('account/'))))).toBe(total);

      const { url } = cluster.nodes[round % shape.nodes]!;
      const response = await fetch(`${url}/v1/kv?prefix=bank/account/`, {
        headers: { Accept: 'application/x-ndjson' },
      });
      const lines = (await response.text()).trim().split('\n');
      const streamed = lines.map((line) => JSON.parse(line) as { value?: string });
      expect(streamed.pop()).toEqual({ end: true, count: accounts.length });
      expect(streamed.reduce((sum, { value }) => sum + Number(value), 0)).toBe(total);
    }
    if (shape.partitions === 1) expect(await metric('flotilla_read_cuts_total')).toBe(0);
    await expect.poll(() => metric('flotilla_read_views ')).toBe(0);
  });

  it('a loop does not see its own writes, unless it asks for the latest', async () => {
    const visits = async (name: string, options: { consistency?: 'latest' }): Promise<number> => {
      const store = root.namespace(`${name}/`);
      await fill(store, accounts.slice(0, 30));
      let visited = 0;
      for await (const { keyText } of store.scan({ pageSize: 10, ...options })) {
        if (!keyText.startsWith('moved/')) await store.set(`moved/${keyText}`, '');
        visited += 1;
      }
      return visited;
    };
    expect(await visits('default', {})).toBe(30);
    expect(await visits('latest', { consistency: 'latest' })).toBe(60);
  });

  it('getMany reads any number of absent keys, and values beyond the size of one response', async () => {
    const keys = Array.from({ length: 1200 }, (_, n) => `absent/${n}`);
    expect(await root.getMany(keys)).toEqual(keys.map(() => undefined));
    const large = Array.from({ length: 7 }, (_, n) => `large/${n}`);
    await Promise.all(large.map((key, n) => root.set(key, Buffer.alloc(1_000_000, n))));
    expect((await root.getMany(large)).map((entry) => entry?.value.at(-1))).toEqual([0, 1, 2, 3, 4, 5, 6]);
  });

  it('a snapshot keeps its values, TTLs and leases, for any process that has its id', async () => {
    const store = root.namespace('kept/');
    await using lease = await store.lease();
    await fill(store, accounts);
    await store.set('account/leased', '0', { lease });
    await store.set('account/timed', '0', { ttl: '1h', contentType: 'text/plain' });
    const timed = await store.get('account/timed');
    let id: string;
    {
      await using snapshot = await store.snapshot('account/');
      ({ id } = snapshot);
    }
    await store.deletePrefix('account/');
    await store.set('account/new', '5');

    await using other = connect(cluster.nodes.at(-1)!.url, { discovery: false });
    const snapshot = await other.namespace('kept/').snapshot('account/', { id });
    expect(await snapshot.count()).toBe(302);
    expect(await snapshot.count('account/1')).toBe(100);
    expect(await snapshot.has('account/new')).toBe(false);
    const kept = await snapshot.get('account/timed');
    expect(kept).toMatchObject({ etag: timed?.etag, contentType: 'text/plain' });
    expect(Math.abs(Number(kept?.expiresAt) - Number(timed?.expiresAt))).toBeLessThan(5000);
    const { entries, cursor } = await snapshot.page({ reverse: true, limit: 2, metadata: true });
    expect(entries.map(({ metadata }) => metadata?.leased)).toEqual([false, true]);
    expect(sumOf((await snapshot.page({ reverse: true, limit: 1000, cursor })).entries)).toBe(total);
    await expect(snapshot.get('other')).rejects.toMatchObject({ code: 'invalid_request' });

    await snapshot.release();
    await expect(snapshot.count()).rejects.toMatchObject({ code: 'invalid_argument' });
    await expect.poll(() => metric('flotilla_read_views ')).toBe(0);
    await using late = await store.snapshot('account/', { id });
    await expect(late.count()).rejects.toMatchObject({ code: 'snapshot_expired', retryable: false });
    await using damaged = await store.snapshot('account/', { id: id.slice(0, -4) });
    await expect(damaged.count()).rejects.toMatchObject({ code: 'invalid_request' });
  });
});

it('a scan outlives any node if the rest of its range is unchanged, and otherwise names its last key', async () => {
  const cluster = await startCluster({ nodes: 3, partitions: 6 });
  await using _ = { [Symbol.asyncDispose]: () => cluster.close() };
  await using store = connect(
    cluster.nodes.map(({ url }) => url),
    { timeoutMs: 60_000 },
  );
  await fill(store, accounts);

  const seen = [];
  for await (const entry of store.scan('account/', { pageSize: 50 })) {
    seen.push(entry);
    await store.set(entry.key, '100');
    if (seen.length !== 75) continue;
    const victim = await cluster.mostLeading();
    await victim.kill();
    await victim.restart();
  }
  expect(seen.map(({ key }) => key)).toEqual(accounts);

  const failing = async (): Promise<void> => {
    for await (const { key } of store.scan('account/', { pageSize: 50 })) {
      if (key !== accounts[0]) continue;
      await fill(store, accounts, '7');
      await (await cluster.mostLeading()).kill();
    }
  };
  await expect(failing()).rejects.toMatchObject({ code: 'snapshot_expired', lastKey: accounts[49] });
});
