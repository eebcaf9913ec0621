/** The partition count and `auto`, on whole nodes. */
import { expect, test } from 'vitest';
import { defaults } from '../../../src/config/config.ts';
import { withAutoLimits } from '../../../src/cluster/host/auto-limits.ts';
import { put } from '../../core/kv/partition.ts';
import {
  addNode,
  change,
  join,
  leaders,
  magnifySizes,
  restartController,
  startLarge,
  status,
  untilCount,
} from './partitioning-world.ts';
import { numbered, SplitWorld } from './split-world.ts';

const keys = numbered('k/', 100);

test('a count is reached by splitting the widest ranges, also if the controller is killed meanwhile', async () => {
  const world = await SplitWorld.start();
  await world.fill(keys);
  expect(await change(world, { type: 'set_partitions', count: 8 }, true)).toMatchObject({
    plan: { splits: { length: 7 } },
  });
  expect(await status(world)).toMatchObject({ count: 1, target: 1, auto: false });
  await change(world, { type: 'set_partitions', count: 8 });
  await world.nodes.untilEvent(() => world.nodes.world.splits!.count === 2, 10_000);
  await restartController(world);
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

test('auto keeps one partition while a store grows to three nodes', async () => {
  const world = await SplitWorld.start({ nodes: 1, partitions: 'auto' });
  await world.fill(keys);
  for (const name of ['n2', 'n3']) world.nodes.addMachine(name).start();
  expect(await join(world, 'n2')).toMatchObject({
    plan: { risks: [expect.stringMatching(/n2 .* only copy.*Add a third node, then run: flotilla replicas 3$/)] },
  });
  // A node that has joined reconnects, and the plan would name it as unreachable meanwhile.
  await world.nodes.run(3000);
  expect(await join(world, 'n3')).toMatchObject({
    plan: { risks: [expect.stringMatching(/n3 .* only copy.*To keep three copies, run: flotilla replicas 3$/)] },
  });
  await world.nodes.run(3000);
  await change(world, { type: 'set_replicas', factor: 3 });
  await untilCount(world, 1);
  expect(await status(world)).toMatchObject({ target: 1, auto: true });
  expect(await world.scan()).toEqual(keys);
});

test('auto can be switched off and on', async () => {
  const world = await startLarge();
  await change(world, { type: 'set_partitions', auto: false });
  for (const name of ['n4', 'n5']) await addNode(world, name);
  await world.nodes.run(25_000);
  expect(await status(world)).toMatchObject({ count: 1, target: 1, auto: false, notice: undefined });
  expect(await change(world, { type: 'set_partitions', auto: true })).toMatchObject({
    plan: { risks: [expect.stringContaining('splits into 20 partitions now')] },
  });
  await world.nodes.run(15_000);
  expect(await status(world)).toMatchObject({ target: 20, auto: true });
});

test('auto splits a partition that is too large, keeps the leaders together, and leaves one large tag alone', async () => {
  magnifySizes();
  const world = await SplitWorld.start({ partitions: 'auto' });
  const store = (names: readonly string[]) => world.batch(names.map((key) => put(key, 'v'.repeat(1000))));
  await store(keys);
  await world.nodes.run(15_000);
  expect(await status(world)).toMatchObject({ count: 1, splits: [] });
  await store(numbered('{tag}/', 1000));
  await world.nodes.run(30_000);
  expect(await status(world)).toMatchObject({ count: 1, splits: [] });
  await store(numbered('more/', 150));
  await world.nodes.run(30_000);
  await world.untilOpen(true, 3_600_000);
  await world.nodes.run(30_000);
  expect(await status(world)).toMatchObject({ count: 2, target: 2, splits: [] });
  expect(leaders(world).size).toBe(1);
});

test('auto raises the limits of a partition that have their defaults', () => {
  const { raft, state } = withAutoLimits({ ...defaults, raft: { ...defaults.raft, logBytesMax: 20 << 20 } } as never);
  expect([raft.logKeepEntries, raft.logKeepBytes, raft.logBytesMax]).toEqual([120_000, 20 << 20, 20 << 20]);
  expect(state.idempotencyEntriesMax).toBe(12_000_000);
});
