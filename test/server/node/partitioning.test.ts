/** The partition count and `auto`, on whole nodes. */
import { expect, test } from 'vitest';
import type { ClusterChange } from '../../../src/cluster/admin/change-types.ts';
import { defaults } from '../../../src/config/config.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import { withAutoLimits } from '../../../src/server/node/auto-limits.ts';
import { put } from '../../core/kv/partition.ts';
import { numbered, SplitWorld } from './split-world.ts';
import { Client } from './transaction-world.ts';

const keys = numbered('k/', 100);

function change({ client }: SplitWorld, wanted: ClusterChange, dryRun = false) {
  const admin = client.node.admin()!;
  return client.done(admin.changeCluster(wanted, { dryRun, deadlineAt: admin.nowMs() + 5000 }));
}

async function status({ client }: SplitWorld) {
  const admin = client.node.admin()!;
  const outcome = await client.done(admin.operations(admin.nowMs() + 5000));
  return outcome.type === 'operations' ? { moves: outcome.operations.length, ...outcome.partitioning! } : undefined;
}

async function untilCount(world: SplitWorld, count: number): Promise<void> {
  for (let waitedMs = 0; waitedMs < 120_000; waitedMs += 500) {
    await world.nodes.run(500);
    const now = await status(world);
    if (now?.count === count && now.splits.length + now.moves === 0) return;
  }
  expect.unreachable(JSON.stringify(await status(world)));
}

function join(world: SplitWorld, name: string, dryRun = false) {
  const node = { nodeId: name as NodeId, http: `http://${name}:1`, peer: `${name}:1`, labels: {}, weight: 1 };
  return change(world, { type: 'add_node', node }, dryRun);
}

function leaders({ nodes, backend }: SplitWorld): Set<string> {
  const leads = (id: PartitionId) => nodes.all.filter((node) => node.replica(id)?.leads === true);
  return new Set(backend.partitions().flatMap((id) => leads(id).map(({ nodeId }) => nodeId)));
}

test('a count is reached by splitting the widest ranges, also if the controller is killed meanwhile', async () => {
  const world = await SplitWorld.start();
  await world.fill(keys);
  expect(await change(world, { type: 'set_partitions', count: 8 }, true)).toMatchObject({
    plan: { splits: { length: 7 } },
  });
  expect(await status(world)).toMatchObject({ count: 1, target: 1, auto: false });
  await change(world, { type: 'set_partitions', count: 8 });
  await world.nodes.untilEvent(() => world.nodes.world.splits!.count === 2, 10_000);
  await world.nodes.restart(world.nodes.all.find((node) => node.replica(0 as PartitionId)?.leads)!.nodeId);
  world.client = new Client(world.nodes);
  await untilCount(world, 8);
  expect(world.backend.layout().partitions.map(({ from, to }) => to - from + 1)).toEqual(Array(8).fill(2 ** 29));
  expect(await world.scan()).toEqual(keys);
  await world.nodes.until(() => leaders(world).size === 3);
});

test('a lower count is refused, and a count waits for a node that is down', async () => {
  const world = await SplitWorld.start({ partitions: 2 });
  const detail = 'the cluster has 2 partitions, and partitions cannot be merged';
  expect(await change(world, { type: 'set_partitions', count: 1 })).toEqual({ type: 'refused', detail });
  const other = world.nodes.all.find((node) => node !== world.client.node)!;
  other.kill();
  await world.nodes.run(3000);
  await change(world, { type: 'set_partitions', count: 3 });
  await world.nodes.run(2000);
  const blockedBy = `${other.nodeId} holds partition 1, and is not up`;
  expect(await status(world)).toMatchObject({ count: 2, target: 3, blockedBy, splits: [] });
  other.start();
  await untilCount(world, 3);
});

test('auto keeps one partition on three nodes, and splits to four per node beyond them', async () => {
  const world = await SplitWorld.start({ nodes: 1, partitions: 'auto' });
  await world.fill(keys);
  for (const name of ['n2', 'n3', 'n4']) world.nodes.addMachine(name).start();
  for (const name of ['n2', 'n3']) expect(await join(world, name)).toMatchObject({ plan: { risks: [] } });
  await world.nodes.run(3000);
  await change(world, { type: 'set_replicas', factor: 3 });
  await untilCount(world, 1);
  expect(await status(world)).toMatchObject({ target: 1, auto: true });
  expect(await join(world, 'n4')).toMatchObject({
    plan: { risks: [expect.stringContaining('splits into 16 partitions')] },
  });
  await untilCount(world, 16);
  await world.nodes.until(() => leaders(world).size === 4, 60_000);
  expect(await world.scan()).toEqual(keys);
});

test('auto can be switched off and on', async () => {
  const world = await SplitWorld.start({ partitions: 'auto' });
  await change(world, { type: 'set_partitions', auto: false });
  world.nodes.addMachine('n4').start();
  await join(world, 'n4');
  await world.nodes.run(5000);
  expect(await status(world)).toMatchObject({ count: 1, target: 1, auto: false });
  expect(await change(world, { type: 'set_partitions', auto: true })).toMatchObject({
    plan: { splits: { length: 15 } },
  });
  expect(await status(world)).toMatchObject({ target: 16, auto: true });
});

test('auto splits a partition that is too large, keeps the leaders together, and gives up on one large tag', async () => {
  // The limit is 180 seconds at this rate.
  const world = await SplitWorld.start({
    partitions: 'auto',
    settings: { placement: { moveBytesPerSecondMax: 1000 } },
  });
  const store = (names: readonly string[]) => world.batch(names.map((key) => put(key, 'v'.repeat(1000))));
  await store(keys);
  await world.nodes.run(15_000);
  expect(await status(world)).toMatchObject({ count: 1, splits: [] });
  await store(numbered('{tag}/', 1000));
  await world.nodes.run(15_000);
  await world.untilOpen(true, 3_600_000);
  await world.nodes.run(30_000);
  expect(await status(world)).toMatchObject({ count: 2, target: 2, splits: [] });
  expect(leaders(world).size).toBe(1);
});

test('auto raises a lower feature level once a split is due', async () => {
  const world = await SplitWorld.start({
    partitions: 'auto',
    supportedLevels: { n1: 4 },
    settings: { placement: { moveBytesPerSecondMax: 1000 } },
  });
  world.nodes.all[0]!.supportedLevel = 5;
  await world.nodes.restart('n1');
  world.client = new Client(world.nodes);
  const activeLevel = async () => (await world.client.done(world.client.node.admin()!.upgradeStatus())).activeLevel;
  await world.nodes.run(30_000);
  expect(await activeLevel()).toBe(4);
  await world.batch(numbered('k/', 250).map((key) => put(key, 'v'.repeat(1000))));
  await world.nodes.run(30_000);
  await world.untilOpen(true, 3_600_000);
  expect(await activeLevel()).toBe(5);
});

test('auto raises the limits of a partition that have their defaults', () => {
  const { raft, state } = withAutoLimits({ ...defaults, raft: { ...defaults.raft, logBytesMax: 20 << 20 } } as never);
  expect([raft.logKeepEntries, raft.logKeepBytes, raft.logBytesMax]).toEqual([120_000, 20 << 20, 20 << 20]);
  expect(state.idempotencyEntriesMax).toBe(12_000_000);
});
