/** Mirrors and watches of whole transactions on real nodes, under transfers across partitions and under faults. */
import { execFileSync } from 'node:child_process';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { connect, type Mirror, type Store } from '../../../src/client/connect.ts';
import { formatCursor, nameOf, parseCursor, type WatchCursor } from '../../../src/server/service/watch/cursor.ts';
import { startCluster, type TestCluster, type TestNode } from '../../start-cluster.ts';
import { pauseLoadUntilListening } from '../support/load-pause.ts';
import { expectSynced, startTransfers, watchTotals } from '../support/transfers.ts';

const MiB = 1024 * 1024;
let cluster: TestCluster;
let store: Store;
let urls: string[];
beforeAll(async () => {
  const raft = { logKeepEntries: 10, logKeepBytes: MiB, logBytesMax: 2 * MiB, compactEntriesMin: 5 };
  // With small pages, transfers commit between the pages of a listing.
  cluster = await startCluster({ partitions: 3, settings: { limits: { scanKeysDefault: 20, scanKeysMax: 20 }, raft } });
  urls = cluster.nodes.map(({ url }) => url);
  store = connect(urls, { timeoutMs: 60_000 });
});
afterAll(async () => {
  await store.close();
  await cluster.close();
});

async function mirrorOf(prefix: string): Promise<Mirror> {
  const mirror = await store.mirror(prefix);
  onTestFinished(() => mirror.close());
  return mirror;
}

async function nodeWithMostWatches(): Promise<TestNode> {
  const watchers = await Promise.all(
    cluster.nodes.map(async (node) => {
      const metrics = await cluster.request('GET', '/metrics', { node });
      return Number(/^flotilla_watchers (\d+)$/m.exec(metrics.text())?.[1]);
    }),
  );
  return cluster.nodes[watchers.indexOf(Math.max(...watchers))]!;
}

test.each([
  { prefix: '{one}/', partitions: 1 },
  { prefix: 'all/', partitions: 3 },
])('a transaction of 200 keys in $partitions partitions is one event', async ({ prefix, partitions }) => {
  const mirror = await mirrorOf(prefix);
  const sizes = new Set<number>();
  const counts: number[] = [];
  mirror.on('change', () => sizes.add(mirror.size)).on('transaction', ({ changes }) => counts.push(changes.length));
  const from = await store.watchCursor(prefix, { transactions: true });
  const value = 'v'.repeat(1000);
  await store.txn({ then: Array.from({ length: 200 }, (_, at) => ({ op: 'put', key: `${prefix}${at}`, value })) });
  await mirror.sync();
  expect([[...sizes], counts]).toEqual([[200], [200]]);
  for await (const { changes } of store.watch(prefix, { transactions: true, from })) {
    expect([changes.length, new Set(changes.map(({ partition }) => partition)).size]).toEqual([200, partitions]);
    break;
  }
});

test('a watch without transactions is refused a cursor that names some, and is told why', async () => {
  const target = { type: 'prefix', bytes: Buffer.from('p/') } as const;
  const cursor = parseCursor(target, await store.watchCursor('p/')) as WatchCursor;
  const from = formatCursor(nameOf(target), { ...cursor, overtaking: new Map() });
  const response = await cluster.request('GET', `/v1/watch?prefix=p/&from=${from}`);
  expect([response.status, response.text()]).toEqual([400, expect.stringContaining('whole transactions')]);
});

test('every state of a mirror adds up, through a split, two lost nodes and an expired cursor', async () => {
  const transfers = startTransfers(store, 8);
  const mirrors: Mirror[] = [];
  const totals: Set<number>[] = [];
  /** Each step also opens a mirror, so that listings run under the transfers too. */
  const expectProgress = async (): Promise<void> => {
    const opened = await mirrorOf('bank/');
    mirrors.push(opened);
    totals.push(watchTotals(opened));
    for (const mirror of mirrors) await transfers.advance(mirror);
    await expectSynced(mirrors[0]!, transfers.receipts);
    expect(totals).toEqual(mirrors.map(() => new Set([0])));
  };
  await expectProgress();

  await store.cluster.splitPartition(1);
  await expect.poll(() => store.cluster.partitioning()).toMatchObject({ count: 4, splits: [] });
  await expectProgress();

  for (const choose of [() => cluster.mostLeading(), nodeWithMostWatches]) {
    const node = await choose();
    await node.kill();
    await expectProgress();
    await pauseLoadUntilListening(node, node.restart());
    await cluster.waitReady();
  }

  const [first] = mirrors as [Mirror];
  let overwrites = 0;
  first.on('change', ({ key }) => (overwrites += Number(key === 'bank/ballast')));
  // Blocks this process, so the events fill the sockets while the log is compacted.
  const program = `
    import { connect } from 'flotilla';
    const store = connect(process.argv[1], { timeoutMs: 60000 });
    for (let count = 0; count < 60; count += 1) {
      await store.txn({ then: [
        { op: 'put', key: 'bank/ballast', value: 'x'.repeat(${MiB / 2}) },
        { op: 'increment', key: 'bank/account/x' + (count % 5), by: -1 },
        { op: 'increment', key: 'bank/account/y' + (count % 7), by: 1 },
      ] });
    }
    await store.close();`;
  await Promise.all(mirrors.splice(1).map((mirror) => mirror.close()));
  totals.length = 1;
  execFileSync(process.execPath, ['--input-type=module', '-e', program, urls.join()]);
  await expectProgress();
  // Fewer changes than writes: the cursor did expire.
  expect(overwrites).toBeLessThan(60);

  await transfers.stop();
  const stored = await Array.fromAsync(store.scan({ prefix: 'bank/', keysOnly: true, pageSize: 20 }));
  for (const mirror of mirrors) {
    await mirror.sync();
    expect(new Map(Array.from(mirror, ([key, { etag }]) => [key, etag]))).toEqual(
      new Map(stored.map(({ key, etag }) => [key, etag])),
    );
  }
  expect(totals).toEqual(mirrors.map(() => new Set([0])));
});
