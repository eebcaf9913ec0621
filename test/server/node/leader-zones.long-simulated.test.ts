/** Whole nodes with `placement.leaderZones: ["a"]`, 80 ms between zones. Terms count the elections and transfers. */
import { expect, test } from 'vitest';
import type { ClusterChange } from '../../../src/cluster/admin/change-types.ts';
import type { Config } from '../../../src/config/config.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import { findImbalance } from '../../tools/simulator/checkers/balance-check.ts';
import { Random } from '../../tools/simulator/random.ts';
import { distanceMs, labelsOf, noZones } from '../../tools/simulator/zones.ts';
import { Clients } from './clients.ts';
import { Nodes, type NodesOptions } from './world.ts';

const returnMs = 6000;

/** `zones` has one letter for each node. */
async function start(
  zones: string,
  partitions: NodesOptions['partitions'] = 6,
  placement: Partial<Config['placement']> = {},
) {
  const layout = { ...noZones, zones: zones.split(''), zoneRoundTripsMs: { b: 80, c: 80, d: 80 } };
  const nodes = await Nodes.start({
    nodes: zones.length,
    replicationFactor: 3,
    partitions,
    labelsOf: (nodeId) => labelsOf(layout, nodeId),
    distanceMs: (from, to) => distanceMs(layout, from, to),
    settings: { placement: { leaderZones: ['a'], evenLeadersAfterMs: 0, ...placement } },
  });
  await nodes.run(returnMs);
  return nodes;
}

/** The leader of each group, starting with the metadata group. */
function leaderships(nodes: Nodes) {
  const { metadata, partitions } = nodes.world.map;
  return [metadata, ...partitions].map(({ id }) => {
    const claims = nodes.all.flatMap((node) => {
      const status = node.replica(id)?.status();
      return status?.role === 'leader' ? { nodeId: node.nodeId, term: status.term } : [];
    });
    return claims.toSorted((one, other) => other.term - one.term)[0] ?? { nodeId: 'none', term: 0 };
  });
}

const names = (nodes: Nodes) => leaderships(nodes).map(({ nodeId }) => nodeId);
const leaders = (nodes: Nodes) => [...new Set(names(nodes))].toSorted();
const dataLeads = (nodes: Nodes, name: string) => names(nodes).filter((one, id) => id > 0 && one === name).length;

function load(nodes: Nodes): Clients {
  const clients = new Clients(nodes, new Random(1, 'clients'));
  clients.start();
  return clients;
}

function cutOff(nodes: Nodes, name: string): void {
  for (const { nodeId } of nodes.all.filter((node) => node.nodeId !== name)) {
    const both = new Set([nodeId, name as NodeId]);
    nodes.network.block(nodeId, name as NodeId, both);
    nodes.network.block(name as NodeId, nodeId, both);
  }
}

async function transfer(nodes: Nodes, partition: number, to: string): Promise<void> {
  const admin = nodes.node(to).admin()!;
  const moving = admin.transferLeadership(partition as PartitionId, to as NodeId, admin.nowMs() + 5000);
  expect((await nodes.done(moving)).outcome.type).toBe('done');
}

async function change(nodes: Nodes, asked: ClusterChange): Promise<void> {
  const admin = nodes.node('n1').admin()!;
  const changing = admin.changeCluster(asked, { dryRun: false, deadlineAt: admin.nowMs() + 5000 });
  expect((await nodes.done(changing)).outcome.type).toBe('accepted');
}

async function expectNoElection(nodes: Nodes, ms: number): Promise<void> {
  const before = leaderships(nodes);
  await nodes.run(ms);
  expect(leaderships(nodes)).toEqual(before);
}

test.for([
  ['spread', 6, [3, 3]],
  ['together', 6, [0, 6]],
  ['spread', 'auto', [0, 1]],
] as const)('a new cluster leads in the zone (%s, %s partitions)', async ([layout, partitions, counts]) => {
  for (const zones of ['baa', 'aba', 'aab']) {
    const nodes = await start(zones, partitions, { leaders: layout, evenLeadersAfterMs: 60_000 });
    const near = ['n1', 'n2', 'n3'].filter((_, index) => zones[index] === 'a');
    expect(near).toEqual(expect.arrayContaining(leaders(nodes)));
    expect(near.map((name) => dataLeads(nodes, name)).toSorted()).toEqual(counts);
    await change(nodes, { type: 'rebalance' });
    await expectNoElection(nodes, returnMs);
  }
});

test.for(['down', 'cut off'])('the others serve while the zone is %s, and leaders return', async (fault) => {
  const nodes = await start('bca');
  const clients = load(nodes);
  if (fault === 'down') nodes.node('n3').kill();
  else cutOff(nodes, 'n3');
  await nodes.run(returnMs);
  expect(['n1', 'n2']).toEqual(expect.arrayContaining(leaders(nodes)));
  const written = clients.written.size;
  await expectNoElection(nodes, 10_000);
  expect(clients.written.size).toBeGreaterThan(written + 20);
  if (fault === 'down') nodes.node('n3').start();
  else nodes.network.heal();
  await nodes.run(returnMs);
  expect(leaders(nodes)).toEqual(['n3']);
  await clients.stop();
});

test('256 idle partitions return within seconds, and then cost nothing', async () => {
  const nodes = await start('bca', 256);
  expect(leaders(nodes)).toEqual(['n3']);
  nodes.node('n3').kill();
  await nodes.run(returnMs);
  await nodes.restart('n3');
  await nodes.run(returnMs);
  expect(leaders(nodes)).toEqual(['n3']);
  await nodes.run(10_000);
  nodes.asked.length = 0;
  nodes.countsMessages = true;
  await nodes.run(20_000);
  expect(nodes.asked.filter((call) => /status|leaders/.test(call))).toEqual([]);
  expect(nodes.sent).toEqual([]);
});

test('a manual transfer is undone where the controller has no replica, beside a dead node and stuck moves', async () => {
  const nodes = await start('aabbcc', 12);
  // Six new nodes first regroup into teams.
  await nodes.run(60_000);
  const partitions = nodes.world.map.partitions.map(({ id }) => ({
    id,
    replicas: nodes.all.filter((node) => node.replica(id) !== undefined),
  }));
  const unseen = partitions.find(({ replicas }) => replicas.every(({ nodeId }) => nodeId !== names(nodes)[0]))!;
  const [home, outside, inC] = unseen.replicas.map(({ nodeId }) => nodeId as string).toSorted();
  nodes.hung.add(inC!);
  const drained = inC === 'n5' ? 'n6' : 'n5';
  await change(nodes, { type: 'remove_node', nodeId: drained as NodeId });
  nodes.node(drained).kill();
  await nodes.run(returnMs);
  await transfer(nodes, unseen.id, outside!);
  await nodes.run(returnMs);
  expect(names(nodes)[unseen.id]).toBe(home);
});

test('partitions without a replica in the zone are balanced among the other nodes', async () => {
  const nodes = await start('abcde', 20, { evenLeadersAfterMs: 2000 });
  await nodes.run(20_000);
  expect(leaders(nodes).length).toBeGreaterThan(2);
  expect(findImbalance(nodes.world, nodes.all)).toBeUndefined();
});

test.for(['bca', 'baa'])('a node whose disk hangs gets no leadership back (%s)', async (zones) => {
  const nodes = await start(zones, 6, { evenLeadersAfterMs: 2000 });
  // Its transfers are then peer calls, which can be counted.
  await transfer(nodes, 0, 'n3');
  const clients = load(nodes);
  nodes.hung.add('n3');
  await nodes.run(20_000);
  expect(dataLeads(nodes, 'n3')).toBe(0);
  nodes.asked.length = 0;
  await expectNoElection(nodes, 20_000);
  expect(nodes.asked.filter((call) => /transfer/.test(call))).toEqual([]);
  await clients.stop();
});

test('a node that keeps crashing gets no leadership until it stays up', async () => {
  const nodes = await start('bca');
  const led: number[] = [];
  for (let crash = 0; crash < 12; crash++) {
    nodes.node('n3').kill();
    await nodes.run(4000);
    nodes.node('n3').start();
    await nodes.run(returnMs);
    led.push(dataLeads(nodes, 'n3'));
  }
  expect(led.slice(6)).toEqual([0, 0, 0, 0, 0, 0]);
  await nodes.run(32_000);
  expect(leaders(nodes)).toEqual(['n3']);
});

test.for(['stops', 'is drained'])('a node that %s hands over within the zone', async (event) => {
  const nodes = await start(event === 'stops' ? 'baa' : 'bcad', 8, { leaderZones: ['a', 'c', 'd'] });
  if (event === 'stops') nodes.node('n3').shutDown();
  else await change(nodes, { type: 'remove_node', nodeId: 'n3' as NodeId });
  expect(await nodes.untilEvent(() => leaders(nodes).includes('n1'), 20_000)).toBe(false);
  expect(leaders(nodes)).not.toContain('n3');
});

test('nodes that prefer each other do not pass leaders back and forth', async () => {
  const nodes = await start('abc', 6, { evenLeadersAfterMs: 2000 });
  const { config } = nodes.world;
  Object.assign(config, { placement: { ...config.placement, leaderZones: ['b'] } });
  for (const name of ['n1', 'n3', 'n2']) {
    await nodes.restart(name);
    await nodes.run(15_000);
    await expectNoElection(nodes, 40_000);
  }
  expect(leaders(nodes)).toEqual(['n2']);
});
