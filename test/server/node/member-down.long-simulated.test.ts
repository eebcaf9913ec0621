/** Idle groups quiesce although a member is disconnected, and wake when that matters again. */
import { expect, test } from 'vitest';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { Random } from '../../tools/simulator/random.ts';
import { Clients } from './clients.ts';
import { Nodes } from './world.ts';

const [n1, n2, n3] = ['n1', 'n2', 'n3'] as [NodeId, NodeId, NodeId];

function cut(nodes: Nodes, one: NodeId, other: NodeId): void {
  const both = new Set([one, other]);
  nodes.network.block(one, other, both);
  nodes.network.block(other, one, both);
}

/** n1 leads the first partition, and n3 has missed a write. */
async function withLaggingMember(fault: (nodes: Nodes) => void, partitions = 1): Promise<Nodes> {
  const nodes = await Nodes.start({ partitions });
  await nodes.lead('n1');
  fault(nodes);
  await nodes.run(4000);
  await new Clients(nodes, new Random(1, 'clients')).write(partitions);
  await nodes.run(4000);
  return nodes;
}

function isolate(nodes: Nodes): void {
  cut(nodes, n1, n3);
  cut(nodes, n2, n3);
}

test('no group sends a message while a node is down', async () => {
  const nodes = await withLaggingMember((started) => started.node('n3').kill(), 16);
  nodes.countsMessages = true;
  await nodes.run(20_000);
  expect(nodes.sent).toHaveLength(0);
});

test('the leader reports the member as inactive, and brings it up to date without a write when it returns', async () => {
  const nodes = await withLaggingMember(isolate);
  const { progress, lastIndex, quiesced, term } = nodes.replica('n1').status();
  expect(quiesced).toBe(true);
  expect(progress.filter(({ recentlyActive }) => recentlyActive)).toHaveLength(1);
  expect(nodes.replica('n3').status().lastIndex).toBeLessThan(lastIndex);
  nodes.network.heal();
  await nodes.until(() => nodes.all.every(({ nodeId }) => nodes.replica(nodeId).status().quiesced));
  expect(nodes.replica('n3').status()).toMatchObject({ appliedIndex: lastIndex, lastIndex, term });
});

test('the leader steps down when it loses its last follower too', async () => {
  const nodes = await withLaggingMember(isolate);
  nodes.node('n2').kill();
  await nodes.until(() => nodes.leaders().length === 0);
});

test('a member that reaches only the other follower causes no election', async () => {
  const nodes = await Nodes.start();
  const { term } = (await nodes.lead('n1')).status();
  await nodes.run(3000);
  cut(nodes, n1, n3);
  await nodes.run(60_000);
  // The one change of term is the transfer to the node that reaches both.
  expect(nodes.replica('n2').status()).toMatchObject({ role: 'leader', term: term + 1 });
});
