/** A split on real storage never costs a node its disk reserve, so it causes no write to be refused. */
import { expect, onTestFinished, test } from 'vitest';
import { connect, type Store } from '../../../src/client/connect.ts';
import { defaults } from '../../../src/config/config.ts';
import { startCluster } from '../../start-cluster.ts';
import { fill, MiB, smallDisks, smallFiles } from '../support/small-disks.ts';

const { diskFreeBytesMin: reserve, diskFreeBytesMargin: margin } = defaults.storage;
const patience = { timeout: 90_000, interval: 100 };

/** Writes to both partitions, at a rate that takes little space. Returns a function that stops and lists the errors. */
function keepWriting(store: Store) {
  const errors: unknown[] = [];
  const writes: Promise<unknown>[] = [];
  const write = () => store.set(`small/${writes.length % 16}`, 'value').catch((error: unknown) => errors.push(error));
  const timer = setInterval(() => writes.push(write()), 100);
  onTestFinished(() => clearInterval(timer));
  return async () => {
    clearInterval(timer);
    await Promise.all(writes);
    return errors;
  };
}

test('splits are refused without space, and abandoned if a disk fills up', async (context) => {
  const disks = smallDisks(context);
  // The copies would take at least 24 s. With slower ticks, a busy machine causes no election that would restart them.
  const settings = { storage: smallFiles, raft: { tickMs: 200 }, placement: { moveBytesPerSecondMax: MiB } };
  const cluster = await startCluster({ partitions: 2, settings, environment: disks.environment });
  onTestFinished(() => cluster.close());
  const store = connect(
    cluster.nodes.map(({ url }) => url),
    { timeoutMs: 60_000 },
  );
  onTestFinished(() => store.close());
  const partitioning = () => store.cluster.partitioning();
  const expectData = await fill(store, 48);
  await disks.untilQuiet();
  const stopWriting = keepWriting(store);
  const leaders = [await cluster.leaderOf(1), await cluster.leaderOf(2)];
  const { nodeId } = cluster.nodes.find((node) => !leaders.includes(node))!;

  // Half of one partition would fit.
  for (const freeBytes of [reserve + 14 * MiB, reserve + margin + 14 * MiB]) {
    await disks.setFree(store, nodeId, freeBytes);
    const refused = { code: 'change_refused', detail: expect.stringMatching(`${nodeId} .*disk space`) as unknown };
    await expect(store.cluster.setPartitions({ count: 4 })).rejects.toMatchObject(refused);
    await expect(store.cluster.splitPartition(1)).rejects.toMatchObject(refused);
  }
  expect(await partitioning()).toMatchObject({ count: 2, target: 2, splits: [] });

  await disks.setFree(store, nodeId, 2 * reserve);
  await store.cluster.setPartitions({ count: 4 });
  // The log may keep 8 MiB of unused space, so the copies must be well beyond that.
  await expect.poll(() => 2 * reserve - disks.freeBytes(nodeId), patience).toBeGreaterThan(28 * MiB);
  // Another program takes most of the margin. The rest is for a compaction that may be running.
  const leftBytes = reserve + 32 * MiB;
  await disks.setFree(store, nodeId, leftBytes);
  await expect.poll(partitioning, patience).toMatchObject({
    count: 2,
    splits: [],
    abandoned: [{ cause: 'disk' }, { cause: 'disk' }],
    blockedBy: expect.stringContaining('disk') as unknown,
  });
  await expect.poll(() => disks.freeBytes(nodeId) - leftBytes, patience).toBeGreaterThan(14 * MiB);

  expect(await stopWriting()).toEqual([]);
  await expectData();
  for (const node of cluster.nodes) expect(node.stderr()).not.toMatch(/low disk space|"level":[56]0/);
});
