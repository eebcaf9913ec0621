/** 11f499e6 can begin a split that it never finishes. A rolling upgrade gets the cluster out of it. */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test, type TestContext } from 'vitest';
import { connect } from '../../src/client/connect.ts';
import { defaults } from '../../src/config/config.ts';
import type { ClusterOptions, TestCluster } from '../../src/testing/cluster.ts';
import { fill, MiB, smallDisks, smallFiles } from '../process/support/small-disks.ts';
import { workingTree } from './support/builds.js';
import { finalize, replacer, startReleased, useRelease } from './support/upgrade.ts';

const release = useRelease('11f499e6');
const patience = { timeout: 120_000, interval: 200 };
const timeout = 400_000;

async function start(partitions: number, options: ClusterOptions = {}) {
  // A copy starts again after each election, and a busy machine must not cause any.
  const settings = { ...options.settings, raft: { ...options.settings?.raft, tickMs: 200 } };
  const { cluster, urls } = await startReleased(release, partitions, { ...options, settings });
  const store = connect(urls, { timeoutMs: 60_000 });
  onTestFinished(() => store.close());
  const replace = replacer(cluster, () => Promise.resolve(), options.environment);
  return {
    cluster,
    urls,
    store,
    partitioning: () => store.cluster.partitioning(),
    rollTo: async (build: string) => {
      for (const node of cluster.nodes) await replace(node, build);
    },
    expectNoCorruption: () => {
      for (const node of cluster.nodes) expect(node.stderr()).not.toMatch(/"level":60|quarantin|set aside|corrupt/i);
    },
  };
}

/** A load takes at most a quarter of a frame, so the writers outrun the release with few bytes. */
const smallLoads = {
  transport: { frameBytesMax: 128 * 1024 },
  limits: { valueBytesMax: 8192, commandBytesMax: 96 * 1024 },
  raft: { appendBytesMax: 32 * 1024 },
  snapshots: { chunkBytes: 32 * 1024 },
  // A copy must outlast the writers' pause after a change of leader.
  placement: { moveBytesPerSecondMax: 96 * 1024 },
};

/**
 * Each caller overwrites a value of its own. The writes are conditional, so a lost one fails the next. The callers of one
 * client would share requests and pause together, which lets the release catch up.
 */
function overwrite(urls: string[]) {
  const load = { writes: 0, isStopped: false, errors: [] as unknown[] };
  onTestFinished(() => void (load.isStopped = true));
  const callers = Array.from({ length: 48 }, async (_, caller) => {
    await using store = connect(urls, { timeoutMs: 60_000 });
    const key = `hot/${caller}`;
    let value = Buffer.alloc(0);
    let { etag } = await store.set(key, value);
    for (; !load.isStopped; load.writes += 1) {
      value = Buffer.alloc(8000, `${load.writes} `);
      ({ etag } = await store.set(key, value, { ifMatch: etag }));
    }
    expect(value.equals((await store.get(key))!.value)).toBe(true);
  }).map((caller) => caller.catch((error: unknown) => load.errors.push(error)));
  return {
    async progress(writes: number) {
      const goal = load.writes + writes;
      await expect.poll(() => load.writes >= goal || load.errors.length > 0, patience).toBe(true);
      expect(load.errors).toEqual([]);
    },
    async stop() {
      load.isStopped = true;
      await Promise.all(callers);
      expect(load.errors).toEqual([]);
    },
  };
}

test('a split that cannot catch up with its writers finishes before finalizing', { timeout }, async () => {
  const { urls, store, partitioning, rollTo, expectNoCorruption } = await start(1, { settings: smallLoads });
  const writers = overwrite(urls);
  await writers.progress(64);
  await store.cluster.splitPartition(1);
  await expect.poll(async () => (await partitioning()).splits[0]?.progress, patience).toBeGreaterThan(0);
  expect(await partitioning()).toMatchObject({ count: 1, splits: [{ step: 'copy' }] });

  await rollTo(workingTree);
  await expect.poll(partitioning, patience).toMatchObject({ count: 2, splits: [] });
  await writers.progress(64);
  await writers.stop();
  expect(await store.cluster.upgradeStatus()).toMatchObject({ state: 'pending', activeLevel: 5 });
  expectNoCorruption();
});

/** The size of the applied state on all nodes together. */
function stateBytes({ nodes }: TestCluster) {
  const directories = nodes.map(({ dataDir }) => join(dataDir, 'state'));
  const files = directories.flatMap((directory) => readdirSync(directory).map((name) => join(directory, name)));
  return files.reduce((sum, file) => sum + (statSync(file, { throwIfNoEntry: false })?.size ?? 0), 0);
}

describe('splits that have used up the disk reserve', { timeout }, () => {
  const reserve = defaults.storage.diskFreeBytesMin;
  const waiting = { step: 'copy', blockedBy: expect.stringMatching(/disk/) as unknown };

  /**
   * Stops two copies of 7 MiB, upgrades, and returns once writes work again. At this size a compaction changes the free
   * space as much as the copies do. So the test sets it, and checks in the directories that the copies are deleted.
   */
  async function upgradeStuck(context: TestContext, nodes: number) {
    const disks = smallDisks(context);
    const settings = { storage: smallFiles, placement: { moveBytesPerSecondMax: 3 * MiB } };
    const started = await start(2, { nodes, settings, environment: disks.environment });
    const { cluster, store, partitioning, rollTo } = started;
    const expectData = await fill(store, 28);
    const setFree = (bytes: number) =>
      Promise.all(cluster.nodes.map(({ nodeId }) => disks.setFree(store, nodeId, bytes)));
    const write = () => Promise.all(Array.from({ length: 8 }, (_, n) => store.set(`small/${n}`, 'value')));
    await disks.untilQuiet();
    const bytesBefore = stateBytes(cluster);
    await store.cluster.setPartitions({ count: 4 });
    const copiedMiB = async () => (await partitioning()).splits.reduce((sum, { progress }) => sum + 7 * progress, 0);
    await expect.poll(copiedMiB, patience).toBeGreaterThan(4);
    await setFree(reserve - 100 * MiB);
    await expect.poll(partitioning, patience).toMatchObject({ count: 2, splits: [waiting, waiting] });
    // The client would retry until its timeout.
    const refused = await cluster.request('PUT', '/v1/kv/refused', { body: 'value', redirectsMax: 2 });
    expect(refused.json()).toMatchObject({ code: 'disk_full' });

    await rollTo(workingTree);
    await expect.poll(() => (stateBytes(cluster) - bytesBefore) / nodes, patience).toBeLessThan(2 * MiB);
    await setFree(reserve + defaults.storage.diskFreeBytesMargin / 2);
    await expect.poll(write, patience).toBeDefined();
    await expect.poll(partitioning, patience).toMatchObject({ count: 2, splits: [waiting, waiting] });
    expect(await store.cluster.upgradeStatus()).toMatchObject({ state: 'pending', activeLevel: 5 });
    return { ...started, expectData, setFree, write };
  }

  test('give it back, also if the margin never was free, and are abandoned after finalizing', async (context) => {
    const upgraded = await upgradeStuck(context, 3);
    const { store, partitioning, write, expectData, expectNoCorruption } = upgraded;
    await finalize(store);
    await expect.poll(partitioning, patience).toMatchObject({ count: 2, splits: [] });
    await write();
    await expectData();
    expectNoCorruption();
  });

  test('are finished by the release after a rollback, once there is space', async (context) => {
    const { partitioning, rollTo, setFree, expectData, expectNoCorruption } = await upgradeStuck(context, 1);
    await rollTo(release);
    await setFree(10 * reserve);
    await expect.poll(partitioning, patience).toMatchObject({ count: 4, splits: [] });
    await expectData();
    expectNoCorruption();
  });
});
