/** Repairs on small disks with real storage: they take no node below its reserve, and are not refused if they fit. */
import { rmSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/connect.ts';
import { defaults } from '../../../src/config/config.ts';
import { run } from '../../cli/program.ts';
import { startCluster, type ClusterOptions, type TestCluster } from '../../start-cluster.ts';
import { fill, MiB, smallDisks, smallFiles } from '../support/small-disks.ts';

const reserve = defaults.storage.diskFreeBytesMin;
const patience = { timeout: 60_000, interval: 200 };
/** A node that is low on space deletes its logs. Short ones leave it nothing to gain from that. */
const raft = { logKeepBytes: 64 * 1024, logBytesMax: MiB };
const storage = { ...smallFiles, tableBytesMax: defaults.storage.tableBytesMax, logUnusedBytesMax: MiB };

async function start(options: ClusterOptions) {
  const cluster = await startCluster(options);
  onTestFinished(() => cluster.close());
  const store = connect(cluster.nodes[0]!.url, { timeoutMs: 60_000 });
  onTestFinished(() => store.close());
  return { cluster, store };
}

/** Writes one byte at a time, without the client's retries. Returns a function that stops and lists the statuses. */
function keepWriting(cluster: TestCluster) {
  const writes: Promise<number>[] = [];
  const write = () => cluster.request('PUT', `/v1/kv/small/${writes.length % 32}?route=forward`, { body: 'x' });
  const timer = setInterval(() => writes.push(write().then(({ status }) => status)), 50);
  onTestFinished(() => clearInterval(timer));
  return () => {
    clearInterval(timer);
    return Promise.all(writes);
  };
}

function missingMiB(text: string): Map<string, number> {
  return new Map(Array.from(text.matchAll(/(n\d) needs (\d+) MiB more/g), ([, id, amount]) => [id!, Number(amount)]));
}

test('a repair stops short of the reserve, names the missing space, and ends once that is added', async (context) => {
  const disks = smallDisks(context);
  // It covers a node's ordinary compactions, which the first small write may start.
  const margin = 20 * MiB;
  const { cluster, store } = await start({
    nodes: 4,
    partitions: 8,
    environment: disks.environment,
    settings: { raft, storage: { ...storage, diskFreeBytesMargin: margin }, placement: { replaceDownAfterMs: 1000 } },
  });
  const doctor = () => run(['doctor', '--server', cluster.nodes[0]!.url, '--timeout', '30s']);
  const expectData = await fill(store, 32);
  await disks.untilQuiet();
  // Each survivor is to receive two replicas of about 4 MiB. One would fit above the reserve, but not above the margin.
  const survivors = ['n1', 'n2', 'n3'];
  for (const nodeId of survivors) await disks.setFree(store, nodeId, reserve + margin + 2 * MiB);
  expect((await doctor()).stdout).toMatch(/^NOTE +disk +a repair after the loss of .*n4 would wait for disk space/m);

  const lowestFreeBytes = disks.watchLowest();
  await cluster.nodes[3]!.kill();
  const stopWriting = keepWriting(cluster);
  const missing = async () => missingMiB((await store.cluster.waiting()).map(({ detail }) => detail).join());
  await expect.poll(async () => [...(await missing()).keys()].sort(), patience).toEqual(survivors);
  expect((await doctor()).stdout).toMatch(/^WARN +changes +a repair waits .*n\d needs \d+ MiB more/m);
  expect(lowestFreeBytes()).toBeGreaterThanOrEqual(reserve);

  for (const [nodeId, amount] of await missing()) disks.add(nodeId, amount * MiB);
  const held = async () => (await store.status()).nodes.find(({ nodeId }) => nodeId === 'n4')!.replicas;
  await expect.poll(held, patience).toBe(0);
  const statuses = await stopWriting();
  expect(lowestFreeBytes()).toBeGreaterThanOrEqual(reserve);
  expect(statuses).not.toContain(507);
  expect(statuses.at(-1)).toBeLessThan(300);
  await expectData();
  for (const node of cluster.nodes) expect(node.stderr()).not.toMatch(/low disk space/);
});

test('two nodes on a volume with space for one more copy get one, and doctor says what waits', async (context) => {
  const disks = smallDisks(context);
  const margin = 64 * MiB;
  const { cluster, store } = await start({
    partitions: 1,
    replicationFactor: 1,
    environment: () => disks.environment('n1'),
    settings: { raft, storage: { ...storage, diskFreeBytesMargin: margin } },
  });
  const expectData = await fill(store, 12);
  await disks.untilQuiet();
  await disks.setFree(store, 'n1', reserve + margin + 18 * MiB);
  const copies = async () => (await store.status()).partitions[0]!.replicas.length;

  await store.cluster.setReplicas(3);
  const waiting = async () => (await store.cluster.waiting()).map(({ detail }) => detail).join();
  const state = async () => [await copies(), (await store.cluster.operations()).length, await waiting()];
  await expect.poll(state, patience).toEqual([2, 0, expect.stringContaining('file system that it shares with')]);
  // The missing amount changes by several MiB until the first copy has been flushed and compacted.
  await disks.untilQuiet();
  await disks.setFree(store, 'n1', disks.freeBytes('n1'));
  const { stdout } = await run(['doctor', '--server', cluster.nodes[0]!.url, '--timeout', '30s']);
  expect(stdout).toMatch(/^WARN +changes +.* waits .*needs \d+ MiB more .* that it shares with/m);

  disks.add('n1', Math.max(...missingMiB(await waiting()).values()) * MiB);
  await expect.poll(copies, patience).toBe(3);
  await expectData();
});

test('a wiped node is rebuilt on a disk that holds its data only when compressed', async (context) => {
  const disks = smallDisks(context);
  const settings = { raft, storage: { ...storage, compression: true } };
  const { cluster, store } = await start({ partitions: 1, environment: disks.environment, settings });
  const expectData = await fill(store, 24);
  await disks.untilQuiet();

  const wiped = cluster.nodes[2]!;
  await wiped.kill();
  rmSync(wiped.dataDir, { recursive: true });
  // That is far less than the margin, which a node does not need for its own replicas.
  disks.add('n3', reserve + 16 * MiB - disks.freeBytes('n3'));
  const lowestFreeBytes = disks.watchLowest();
  const stopWriting = keepWriting(cluster);
  const restarted = wiped.restart();
  restarted.catch(() => undefined);
  const readiness = () => cluster.request('GET', '/readyz', { node: wiped }).then((response) => response.status);
  await expect.poll(readiness, patience).toBe(200);
  await restarted;

  expect(await stopWriting()).not.toContain(507);
  expect(lowestFreeBytes()).toBeGreaterThanOrEqual(reserve);
  await expectData();
});
