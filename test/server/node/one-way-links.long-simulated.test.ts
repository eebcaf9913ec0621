/** Links that work in one direction, on whole simulated nodes with quiesced groups. */
import { expect, test } from 'vitest';
import { metadataPartition } from '../../../src/cluster/map/records.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import { Nodes, p1, type NodesOptions } from './world.ts';

const electionMsMax = 3000;

function leadersOf(nodes: Nodes, partition: PartitionId): NodeId[] {
  return nodes.all.filter((node) => node.replica(partition)?.status().role === 'leader').map(({ nodeId }) => nodeId);
}

async function quiesced(partition: PartitionId, options?: NodesOptions) {
  const nodes = await Nodes.start(options);
  await nodes.run(5000);
  await nodes.until(() => nodes.all.every((node) => node.replica(partition)?.status().quiesced !== false));
  const [leader] = leadersOf(nodes, partition) as [NodeId];
  const others = nodes.all.map(({ nodeId }) => nodeId).filter((nodeId) => nodeId !== leader) as [NodeId, NodeId];
  return { nodes, leader, others };
}

test.each([
  ['cannot dial', p1],
  ['cannot be dialed', p1],
  ['cannot dial', metadataPartition],
  ['cannot be dialed', metadataPartition],
])('a leader that %s is replaced for good in group %i', async (fault, partition) => {
  const { nodes, leader, others } = await quiesced(partition);
  for (const other of others) {
    if (fault === 'cannot dial') nodes.network.blockDials(leader, other);
    else nodes.network.blockDials(other, leader);
  }
  await nodes.until(() => leadersOf(nodes, partition).some((nodeId) => nodeId !== leader), electionMsMax);
  await nodes.run(electionMsMax);
  const successor = nodes.node(leadersOf(nodes, partition).join()).replica(partition);
  const term = successor?.status().term;
  await nodes.run(30_000);
  expect(successor?.status()).toMatchObject({ role: 'leader', term });
  for (const other of others) expect((await nodes.done(nodes.get(other))).outcome).toMatchObject({ type: 'value' });

  // A forwarded request and its response use only the connection that the caller dialed.
  const { outcome } = await nodes.done(nodes.get(leader));
  expect(outcome.type).toBe(fault === 'cannot dial' ? 'no_leader' : 'value');
});

test('all nodes serve while a leader cannot dial one follower, which never takes over', async () => {
  const { nodes, leader, others } = await quiesced(p1);
  nodes.network.blockDials(leader, others[0]);
  for (let second = 0; second < 15; second++) {
    await nodes.run(1000);
    expect(nodes.leaders()).not.toContain(others[0]);
    for (const { nodeId } of nodes.all) {
      expect((await nodes.done(nodes.get(nodeId))).outcome).toMatchObject({ type: 'value' });
    }
  }
});

test('a leader notices a follower that cannot dial, and quiesces again once it can', async () => {
  const { nodes, leader, others } = await quiesced(p1);
  nodes.network.blockDials(others[0], leader);
  const inactive = () =>
    nodes
      .replica(leader)
      .status()
      .progress.filter(({ recentlyActive }) => !recentlyActive);
  await nodes.until(() => inactive().length === 1, electionMsMax);
  nodes.network.heal();
  await nodes.until(() => nodes.all.every((node) => node.replica(p1)?.status().quiesced === true));
  expect(nodes.leaders()).toEqual([leader]);
});

test('the replicas of a node that cannot dial are replaced, like those of a node that is down', async () => {
  const settings = { placement: { replaceDownAfterMs: 5000 } };
  const { nodes } = await quiesced(p1, { nodes: 4, replicationFactor: 3, settings });
  const [controller] = leadersOf(nodes, metadataPartition);
  const mute = nodes.members.find((nodeId) => nodeId !== controller) as NodeId;
  for (const { nodeId } of nodes.all) nodes.network.blockDials(mute, nodeId);
  const [spare] = nodes.others as [NodeId];
  await nodes.until(() => nodes.node(spare).replica(p1) !== undefined, 20_000);
});
