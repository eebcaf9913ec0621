/** Cancelling a split on real nodes, and the gap that it leaves in the partition ids. The tests share one cluster. */
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { connect, type Store } from '../../../src/client/connect.ts';
import { startCluster, type TestCluster } from '../../start-cluster.ts';
import { start, type Finished } from '../../cli/program.ts';
import { addBallast, slowCopies } from '../support/slow-splits.ts';

const keys = Array.from({ length: 40 }, (_, number) => `key/${10 + number}`);
const detail = 'the split of partition 1 into 1 and 2 was cancelled';
const command = (line: string) => start([...line.split(' '), '--server', cluster.nodes[0]!.url, '--timeout', '30s']);
const busyPartitions = async () => (await store.cluster.history()).partitions.map(({ id }) => id);
let cluster: TestCluster;
let store: Store;
let waited: Finished;
let cancelled: Finished;
let cursorDuringCopy: string;

beforeAll(async () => {
  cluster = await startCluster({ partitions: 1, settings: slowCopies });
  store = connect(cluster.nodes[0]!.url, { timeoutMs: 30_000 });
  await addBallast(store);
  const waiting = command('partition count 4 --wait');
  await vi.waitUntil(async () => (await busyPartitions()).includes(2), { timeout: 60_000, interval: 250 });
  cursorDuringCopy = await store.watchCursor('watched/');
  cancelled = await command('partition cancel 1 --json').finished;
  waited = await waiting.finished;
});

afterAll(async () => {
  await store.close();
  await cluster.close();
});

describe('a cancelled split', () => {
  test('fails the command that waits for it', () => {
    expect(JSON.parse(cancelled.stdout)).toMatchObject({ splits: [{ partition: 1, child: 2 }] });
    expect([waited.code, waited.stderr]).toEqual([1, expect.stringContaining(detail)]);
  });

  test('is reported with its cause, and audited', async () => {
    const abandoned = [{ partition: 1, child: 2, cause: 'cancelled', at: expect.any(Date) as unknown }];
    expect(await store.cluster.partitioning()).toEqual({ count: 1, target: 1, auto: false, splits: [], abandoned });
    const events = async () => (await store.cluster.events()).filter((event) => event.detail === detail);
    await expect.poll(events).toMatchObject([{ type: 'split', partition: 1 }]);
    expect(cluster.nodes[0]!.stderr()).toContain('"action":"partition.cancel"');
  });

  test('is counted, and leaves no series and no load of its child', async () => {
    for (const { url } of cluster.nodes) {
      const metrics = async () => (await fetch(`${url}/metrics`)).text();
      await expect.poll(metrics).toContain('\nflotilla_splits_abandoned_total{cause="cancelled"} 1\n');
      await expect.poll(metrics).not.toContain('partition="2"');
      expect(await metrics()).toContain('\nflotilla_splits_running 0\n');
    }
    expect(await busyPartitions()).not.toContain(2);
  });
});

describe('with the partitions 1, 3 and 4', () => {
  const putAll = (prefix: string) =>
    store.txn({ then: keys.map((key) => ({ op: 'put', key: prefix + key, value: key })) });

  beforeAll(async () => {
    await store.deletePrefix('ballast/');
    await putAll('');
    expect(await command('partition count 3 --wait').finished).toMatchObject({ code: 0 });
    expect((await store.status()).partitions.map(({ id }) => id).toSorted((a, b) => a - b)).toEqual([1, 3, 4]);
  });

  test('scans, counts, marks and prefix deletes cover every key', async () => {
    const scanned: string[] = [];
    for await (const { keyText } of store.scan({ prefix: 'key/', pageSize: 7 })) scanned.push(keyText);
    expect(scanned).toEqual(keys);
    const { marks: ranges } = await store.page({ prefix: 'marked/', marks: true });
    expect(await store.txn({ ranges })).toMatchObject({ succeeded: true });
    await putAll('marked/');
    expect(await store.txn({ ranges })).toMatchObject({ succeeded: false });
    expect(await store.count({ prefix: 'marked/' })).toBe(keys.length);
    expect(await store.deletePrefix('marked/')).toMatchObject({ deleted: keys.length });
  });

  test('watches resume from a new cursor, and from one that was taken during the cancelled copy', async () => {
    const cursors = [await store.watchCursor('watched/'), cursorDuringCopy];
    await putAll('watched/');
    for (const from of cursors) {
      const seen: string[] = [];
      for await (const event of store.watch('watched/', { from })) {
        if (event.type === 'put' && seen.push(event.text()) === keys.length) break;
      }
      expect(seen.toSorted()).toEqual(keys);
    }
  });

  test('leases and locks work in every partition', async () => {
    const locks = await Promise.all(keys.map((key) => store.lock(key, { ttl: '5m' })));
    const homes = (await store.leases.list()).map(({ id }) => id.split('-')[0]);
    expect([...new Set(homes)]).toEqual(['1', '3', '4']);
    await Promise.all(locks.map((lock) => lock.release()));
    const lease = await store.lease({ ttl: '5m' });
    await Promise.all(keys.map((key) => store.set(`leased/${key}`, '', { lease })));
    await lease.revoke();
    expect(await store.count({ prefix: 'leased/' })).toBe(0);
  });

  test('nothing is found under the missing id', async () => {
    for (const path of ['/v1/cluster/partitions/2', '/v1/leases/2-7']) {
      expect((await cluster.request('GET', path)).status, path).toBe(404);
    }
    await expect(store.set('k', '', { lease: '2-7' })).rejects.toMatchObject({ code: 'lease_not_found' });
    await expect(store.cluster.moveLeader(2, 'n1')).rejects.toMatchObject({ code: 'not_found' });
    await expect(store.cluster.splitPartition(2)).rejects.toMatchObject({ code: 'not_found' });
  });

  test('a backup restores into a cluster that has a gap too', async () => {
    const backup = await buffer(store.backup());
    const other = await startCluster({ nodes: 1, partitions: 1, settings: slowCopies });
    onTestFinished(() => other.close());
    await using restored = connect(other.nodes[0]!.url, { timeoutMs: 30_000 });
    await addBallast(restored);
    await restored.cluster.splitPartition(1);
    await restored.cluster.cancelSplits();
    await restored.deletePrefix('ballast/');
    expect(await restored.cluster.splitPartition(1)).toMatchObject({ splits: [{ child: 3 }] });
    await expect.poll(() => restored.cluster.partitioning()).toMatchObject({ count: 2, splits: [] });
    await restored.restore(Readable.from([backup]));
    await other.nodes[0]!.restart();
    expect((await restored.getMany(keys)).map((entry) => entry?.text())).toEqual(keys);
  });
});
