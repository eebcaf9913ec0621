/** Nodes with different log stores form one cluster, and a node switches its store by being rebuilt. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/connect.ts';
import { startCluster, type TestNode } from '../../start-cluster.ts';
import { logStoreIn } from '../../storage/directories.ts';

const patience = { timeout: 60_000 };

function configureLevelDb({ dataDir }: TestNode): void {
  const config = JSON.parse(readFileSync(`${dataDir}.json`, 'utf8')) as object;
  writeFileSync(`${dataDir}.json`, JSON.stringify({ ...config, storage: { logStore: 'leveldb' } }));
}

test('a changed setting takes effect when the node is rebuilt, and the mixed cluster loses nothing', async () => {
  const cluster = await startCluster({ partitions: 3, settings: { placement: { idleStepMs: 100 } } });
  onTestFinished(() => cluster.close());
  const store = connect(
    cluster.nodes.map(({ url }) => url),
    { timeoutMs: 30_000 },
  );
  onTestFinished(() => store.close());
  const written: string[] = [];
  const writeAndReadAll = async (): Promise<void> => {
    const keys = Array.from({ length: 20 }, (_, offset) => `key-${written.length + offset}`);
    await Promise.all(keys.map((key) => store.set(key, key)));
    written.push(...keys);
    expect(await Promise.all(written.map(async (key) => (await store.get(key))?.text()))).toEqual(written);
  };
  const stores = (): string[] => cluster.nodes.map(({ dataDir }) => logStoreIn(dataDir));
  const [other, , switching] = cluster.nodes as [TestNode, TestNode, TestNode];
  await writeAndReadAll();

  await switching.kill('SIGTERM');
  configureLevelDb(switching);
  await switching.restart();
  await expect.poll(() => switching.stderr(), patience).toContain('was created with wal and keeps it');
  expect(stores()).toEqual(['wal', 'wal', 'wal']);

  await switching.kill('SIGTERM');
  rmSync(switching.dataDir, { recursive: true });
  await switching.restart();
  await expect.poll(() => switching.stderr(), patience).toContain('rebuild complete');
  expect(stores()).toEqual(['wal', 'wal', 'leveldb']);

  // From here on, every quorum has one node with each store.
  await other.kill();
  await writeAndReadAll();
  await switching.kill();
  await switching.restart();
  await writeAndReadAll();
  for (const node of cluster.nodes) expect(node.stderr()).not.toContain('quarantined the');
});
