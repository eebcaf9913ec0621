/** A cluster whose replication factor was not chosen keeps its only copies in place, and gets three at the third node. */
import { expect, test } from 'vitest';
import { replicationStatus } from '../../../src/cluster/admin/status.ts';
import { allGroups } from '../../../src/cluster/map/partition-map.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { addNode, change, join, leaders, restartController, untilCount } from './partitioning-world.ts';
import { SplitWorld } from './split-world.ts';

const keys = Array.from({ length: 60 }, (_, at) => `key-${at}`);
const settleMs = 20_000;

async function start(options: Parameters<typeof SplitWorld.start>[0] = {}): Promise<SplitWorld> {
  const world = await SplitWorld.start({ nodes: 1, partitions: 4, replicationFactor: 'auto', ...options });
  await world.fill(keys);
  return world;
}

/** The distinct sets of nodes that hold a group. */
function placements({ client }: SplitWorld): string[] {
  const sets = allGroups(client.node.map()!).map(({ replicas }) => replicas.map(({ nodeId }) => nodeId).toSorted());
  return [...new Set(sets.map((set) => set.join()))].toSorted();
}

test('the second node gets no only copy, and the third makes three of each', async () => {
  const world = await start();
  expect(await addNode(world, 'n2')).toMatchObject({ plan: { moves: [], risks: [] } });
  await world.nodes.run(settleMs);
  expect(placements(world)).toEqual(['n1']);
  await restartController(world);

  expect(await addNode(world, 'n3')).toMatchObject({ plan: { replicas: 10, risks: [] } });
  await world.nodes.run(settleMs);
  expect([placements(world), leaders(world).size]).toEqual([['n1,n2,n3'], 3]);
  world.nodes.node('n3').kill();
  await world.nodes.run(3000);
  expect(await world.scan()).toEqual(keys.toSorted());
});

test('neither a split nor a rebalance moves an only copy, but a drain does', async () => {
  const world = await start();
  await addNode(world, 'n2');
  await change(world, { type: 'set_partitions', count: 8 });
  await untilCount(world, 8);
  expect(await change(world, { type: 'rebalance' })).toMatchObject({ plan: { moves: [] } });
  await world.nodes.run(settleMs);
  expect(placements(world)).toEqual(['n1']);

  await change(world, { type: 'remove_node', nodeId: 'n1' as NodeId });
  const map = world.nodes.node('n2').map()!;
  await world.nodes.until(() => allGroups(map).every(({ replicas }) => replicas[0]?.nodeId === 'n2'), 60_000);
});

test('two initial members keep their copies until a third joins', async () => {
  const world = await start({ nodes: 2 });
  const epoch = world.client.node.map()!.epoch;
  await world.nodes.run(settleMs);
  expect(world.client.node.map()!.epoch).toBe(epoch);
  await addNode(world, 'n3');
  await world.nodes.run(settleMs);
  expect(placements(world)).toEqual(['n1,n2,n3']);
});

test('the factor rises only once three nodes are up, and no only copy moves meanwhile', async () => {
  const world = await start();
  await addNode(world, 'n2');
  world.nodes.node('n2').kill();
  await addNode(world, 'n3');
  await world.nodes.run(settleMs);
  expect([world.client.node.map()!.replicationFactor, placements(world)]).toEqual([1, ['n1']]);
  world.nodes.node('n2').start();
  await world.nodes.run(settleMs);
  expect(placements(world)).toEqual(['n1,n2,n3']);
});

test('a dry run of the third join raises nothing', async () => {
  const world = await start();
  await addNode(world, 'n2');
  world.nodes.addMachine('n3').start();
  expect(await join(world, 'n3', true)).toMatchObject({ plan: { replicas: 10 } });
  await world.nodes.run(settleMs);
  expect(placements(world)).toEqual(['n1']);
});

test.each(['at the bootstrap', 'later'])('a factor of 1 that was chosen %s stays', async (when) => {
  const world = await start(when === 'later' ? {} : { replicationFactor: 1 });
  if (when === 'later') await change(world, { type: 'set_replicas', factor: 1 });
  await addNode(world, 'n2');
  await addNode(world, 'n3');
  await world.nodes.run(settleMs);
  expect(placements(world)).toEqual(['n1', 'n2', 'n3']);
});

test('the status says that the factor will rise, until it is chosen', async () => {
  const world = await start();
  const replication = () => replicationStatus(world.client.node.map()!);
  expect(replication()).toEqual({ target: 1, achieved: 1, pending: 0, auto: true });
  await change(world, { type: 'set_replicas', factor: 1 });
  await world.nodes.run(settleMs);
  expect(replication()).toEqual({ target: 1, achieved: 1, pending: 0 });
});
