/** Forced recovery from one node of three, whose directory is from before, during or after a split. */
import { randomBytes } from 'node:crypto';
import { cpSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { connect, type Store } from '../../../src/client/connect.ts';
import { startCluster, type TestCluster, type TestNode } from '../../start-cluster.ts';
import { run } from '../../cli/program.ts';
import { freeze } from '../support/freeze.ts';

const keys = Array.from({ length: 200 }, (_, number) => `key/${String(number).padStart(3, '0')}`);
/** The copy and the deletion each take about three seconds. */
const settings = { placement: { moveBytesPerSecondMax: 64 * 1024 }, snapshots: { chunkBytes: 8 * 1024 } };
const patience = { timeout: 60_000, interval: 100 };

async function untilSplit({ cluster }: Store, step: 'copy' | 'prune' | undefined): Promise<void> {
  const reached = async () => (await cluster.partitioning()).splits.find(({ progress }) => progress > 0.1)?.step;
  await vi.waitFor(async () => {
    if (step !== undefined) expect(await reached()).toBe(step);
    else expect(await cluster.partitioning()).toMatchObject({ count: 2, splits: [] });
  }, patience);
}

async function copyAsIfCrashed(node: TestNode, copy: string): Promise<void> {
  await freeze(node);
  cpSync(node.dataDir, copy, { recursive: true });
  node.resume();
  // Without this file, the copy cannot be told from the original.
  rmSync(join(copy, 'anchor'), { force: true });
}

async function recoverFrom(survivor: TestNode): Promise<void> {
  const consent = ['--unsafe', '--cluster-name-is', 'dev'];
  const recovery = await run(['recover', '--data', survivor.dataDir, '--lost', 'n2,n3', ...consent]);
  expect(recovery).toMatchObject({ code: 0, stderr: '' });
  // No later step of the split has to be observed, so it runs at full speed.
  const configFile = `${survivor.dataDir}.json`;
  writeFileSync(configFile, JSON.stringify({ ...JSON.parse(readFileSync(configFile, 'utf8')), placement: undefined }));
  await survivor.restart();
}

describe('copies of one directory, taken as a split proceeds', () => {
  const steps = ['copy', 'prune', undefined] as const;
  let cluster: TestCluster;
  let survivor: TestNode;
  let writer: Store;
  let leaseId: string;
  let written: readonly { readonly etag: string; readonly revision: number }[];
  const copyAt = (step = 'end'): string => join(cluster.dataRoot, step);

  beforeAll(async () => {
    cluster = await startCluster({ partitions: 1, settings, failover: true });
    survivor = cluster.nodes[0]!;
    writer = connect(survivor.url, { timeoutMs: 30_000 });
    const lease = await writer.lease({ ttl: '1h' });
    leaseId = lease.id;
    written = await Promise.all(
      keys.map((key, at) => writer.set(key, randomBytes(1000), at < 20 ? { lease } : { ttl: '1h' })),
    );
    const lags = async () =>
      (await writer.status()).partitions.flatMap(({ replicas }) => replicas.map(({ lag }) => lag));
    await vi.waitFor(async () => expect(await lags()).toEqual([0, 0, 0]), patience);
    await writer.cluster.splitPartition(1);
    for (const step of steps) {
      await untilSplit(writer, step);
      await copyAsIfCrashed(survivor, copyAt(step));
    }
  });
  afterAll(() => writer.close().finally(() => cluster.close()));

  test.each(steps)('a recovery at step %s keeps every key, and ends the split', async (step) => {
    await Promise.all(cluster.nodes.map((node) => node.kill()));
    rmSync(survivor.dataDir, { recursive: true });
    renameSync(copyAt(step), survivor.dataDir);
    await recoverFrom(survivor);
    await using store = connect(survivor.url, { timeoutMs: 30_000 });
    await untilSplit(store, undefined);

    const entries = await store.getMany(keys);
    expect(entries.map((entry) => entry?.etag)).toEqual(written.map(({ etag }) => etag));
    const minutesLeft = entries.slice(20).map((entry) => (entry!.expiresAt!.getTime() - Date.now()) / 60_000);
    expect(minutesLeft.filter((minutes) => minutes < 55 || minutes > 61)).toEqual([]);
    expect((await cluster.request('DELETE', `/v1/leases/${leaseId}`)).status).toBeLessThan(300);
    expect(await store.count('key/')).toBe(180);
    const rewritten = await Promise.all(keys.map((key) => store.set(key, 'new')));
    expect(rewritten.filter(({ revision }, at) => revision <= written[at]!.revision)).toEqual([]);
    expect((await store.status()).partitions.reduce((sum, partition) => sum + partition.keys!, 0)).toBe(200);
  });
});

test('a recovery just after a cancel keeps every key in the parent, which can be split again', async () => {
  const cluster = await startCluster({ partitions: 1, settings, failover: true });
  onTestFinished(() => cluster.close());
  const survivor = cluster.nodes[0]!;
  await using store = connect(survivor.url, { timeoutMs: 30_000 });
  const written = await Promise.all(keys.map((key) => store.set(key, randomBytes(2000))));
  await store.cluster.splitPartition(1);
  await untilSplit(store, 'copy');
  // The cancel then needs the survivor for its quorums.
  await cluster.nodes[2]!.kill();
  await expect.poll(() => store.cluster.cancelSplits(), patience).toBeDefined();
  await Promise.all(cluster.nodes.map((node) => node.kill()));

  await recoverFrom(survivor);
  await expect.poll(() => store.cluster.partitioning(), patience).toMatchObject({ count: 1, splits: [] });
  expect((await store.getMany(keys)).map((entry) => entry?.etag)).toEqual(written.map(({ etag }) => etag));
  await Promise.all(keys.slice(10).map((key) => store.delete(key)));
  await expect.poll(() => store.cluster.splitPartition(1), patience).toMatchObject({ splits: [{ child: 3 }] });
  await untilSplit(store, undefined);
  expect(await store.count('key/')).toBe(10);
});
