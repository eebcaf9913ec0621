/** Readiness for a load balancer: a node passes exactly while it can serve some key. */
import { expect, test } from 'vitest';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { startDamageable } from './corrupt-replicas.ts';
import { Nodes } from './world.ts';

/** Long enough for an election, and for the links to be given up. */
const settleMs = 8000;

function readyAt(nodes: Nodes, name: string): { readonly hosted: boolean; readonly any: boolean } {
  const admin = nodes.node(name).admin()!;
  return { hosted: admin.readiness().ready, any: admin.readiness('any').ready };
}

async function serves(nodes: Nodes, name: string): Promise<boolean> {
  return (await nodes.done(nodes.get(name))).outcome.type === 'value';
}

function isolate(nodes: Nodes, name: NodeId): void {
  for (const { nodeId } of nodes.all.filter((node) => node.nodeId !== name)) {
    nodes.network.block(name, nodeId, new Set());
    nodes.network.block(nodeId, name, new Set());
  }
}

test('with two of five nodes down, the others pass although each hosts a partition without a leader', async () => {
  const nodes = await Nodes.start({ nodes: 5, replicationFactor: 3, partitions: 16 });
  for (const name of ['n1', 'n2']) nodes.node(name).kill();
  await nodes.run(settleMs);
  for (const name of ['n3', 'n4', 'n5']) {
    expect([name, readyAt(nodes, name)]).toEqual([name, { hosted: false, any: true }]);
  }
  expect(nodes.node('n3').admin()?.readiness('any')).toEqual({ ready: true, reasons: [] });
});

test.each(['leads', 'follows', 'only forwards'])('a node that %s fails while it is cut off', async (role) => {
  const nodes = await Nodes.start({ nodes: 4, replicationFactor: 3 });
  await nodes.run(settleMs);
  const hosts = nodes.members.find((member) => nodes.leaders().includes(member) === (role === 'leads'))!;
  const name = role === 'only forwards' ? nodes.others[0]! : hosts;
  expect(readyAt(nodes, name).any).toBe(true);
  isolate(nodes, name);
  await nodes.run(settleMs);
  expect(readyAt(nodes, name)).toEqual({ hosted: role === 'only forwards', any: false });
  expect(nodes.node(name).admin()?.readiness('any').reasons[0]).toMatch(/reaches no partition/);
  nodes.network.heal();
  await nodes.until(() => readyAt(nodes, name).any);
  expect(await serves(nodes, name)).toBe(true);
});

test('a node that only forwards needs a majority of the replicas', async () => {
  const nodes = await Nodes.start({ nodes: 4, replicationFactor: 3 });
  const name = nodes.others[0]!;
  const states: boolean[][] = [];
  for (const member of nodes.members.slice(0, 2)) {
    nodes.node(member).kill();
    await nodes.run(settleMs);
    states.push([readyAt(nodes, name).any, await serves(nodes, name)]);
  }
  expect(states).toEqual([
    [true, true],
    [false, false],
  ]);
});

test('a node whose only replica is quarantined passes, because it forwards', async () => {
  const nodes = await startDamageable();
  nodes.rot('n3', 'key-7', () => undefined);
  await nodes.until(() => nodes.differing.length > 0);
  expect(readyAt(nodes, 'n3')).toEqual({ hosted: false, any: true });
  expect(await serves(nodes, 'n3')).toBe(true);
});

test('an empty node that waits to bootstrap fails, although it reaches a majority of the replicas', async () => {
  const nodes = await Nodes.start({ nodes: 4, replicationFactor: 3 });
  const name = nodes.others[0]!;
  for (const node of nodes.all) node.kill();
  for (const node of nodes.all) node.wipe();
  for (const started of [name, ...nodes.members.slice(0, 2)]) nodes.node(started).start();
  await nodes.run(settleMs);
  expect(nodes.node(name).admin()?.clusterId()).toBeUndefined();
  expect(readyAt(nodes, name)).toEqual({ hosted: false, any: false });
});

test('a node that has halted fails, although its links work', async () => {
  const nodes = await Nodes.start();
  const admin = nodes.node('n3').admin();
  nodes.node('n3').halt();
  expect(admin?.readiness('any').ready).toBe(false);
});
