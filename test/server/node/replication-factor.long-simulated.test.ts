/** Changing the replication factor of a simulated cluster while clients write to it. */
import { expect, test } from 'vitest';
import type { ClusterChangeOutcome } from '../../../src/cluster/admin/change-types.ts';
import { metadataPartition } from '../../../src/cluster/map/records.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { findUnsettled, membersOf } from '../../tools/simulator/checkers/settled-check.ts';
import { Random } from '../../tools/simulator/random.ts';
import { Clients } from './clients.ts';
import { Nodes, p1 } from './world.ts';

async function setFactor(nodes: Nodes, factor: number, dryRun = false): Promise<ClusterChangeOutcome> {
  const admin = nodes.all.findLast((node) => node.admin() !== undefined)?.admin();
  if (admin === undefined) throw new Error('no node is up');
  nodes.world.scheduler.maySettlePromises();
  const options = { dryRun, deadlineAt: admin.nowMs() + 5000 };
  return (await nodes.done(admin.changeCluster({ type: 'set_replicas', factor }, options))).outcome;
}

function voters(nodes: Nodes): (number | undefined)[] {
  return [metadataPartition, p1].map((id) => membersOf(nodes.all, id)?.length);
}

async function settle(nodes: Nodes, factor: number): Promise<void> {
  await nodes.until(() => voters(nodes).every((count) => count === factor), 60_000);
  for (let round = 0; (await nodes.done(findUnsettled(nodes.world, nodes.all))).outcome !== undefined; round += 1) {
    expect(round).toBeLessThan(200);
    await nodes.run(100);
  }
}

async function replication(nodes: Nodes, name: string): Promise<unknown> {
  const admin = nodes.node(name).admin();
  return admin && (await nodes.done(admin.clusterStatus())).outcome.replication;
}

test('the factor goes from 1 to 3 to 5 and back, and every replica holds every acknowledged write', async () => {
  const nodes = await Nodes.start({ nodes: 5, replicationFactor: 1 });
  const clients = new Clients(nodes, new Random(1, 'clients'));
  clients.start();
  for (const factor of [3, 5, 3, 1, 3]) {
    expect(await setFactor(nodes, factor)).toMatchObject({ type: 'accepted' });
    await settle(nodes, factor);
    await nodes.run(1000);
    // After a restart, replicas derive their initial voters from the bootstrap list, and the factor from the stored map.
    for (const node of nodes.all) node.kill();
    for (const node of nodes.all) node.start();
    await nodes.until(() => nodes.all.every((node) => node.admin()?.readiness().ready === true));
    for (const { nodeId } of nodes.all) {
      expect(await replication(nodes, nodeId)).toEqual({ target: factor, achieved: factor, pending: 0 });
    }
    expect((await nodes.done(nodes.get('n1'))).outcome.type).toBe('value');
  }
  await clients.stop();
  await nodes.run(1000);
  const partition = nodes.world.map.partition(p1);
  const holders = membersOf(nodes.all, p1) ?? [];
  expect([holders.length, clients.written.size > 100]).toEqual([3, true]);
  for (const nodeId of holders) {
    for (const [key, value] of clients.written) {
      expect(partition && nodes.node(nodeId).holds(partition, Buffer.from(key))).toContain(value);
    }
  }
});

test('a dry run returns the plan, metadata group first, and changes nothing', async () => {
  const nodes = await Nodes.start({ nodes: 3, replicationFactor: 1 });
  const moves = [0, 0, 1, 1].map((partition) => ({ partition, from: undefined }));
  expect(await setFactor(nodes, 3, true)).toMatchObject({ type: 'accepted', plan: { moves, replicas: 4, risks: [] } });
  await nodes.run(5000);
  expect(await replication(nodes, 'n1')).toEqual({ target: 1, achieved: 1, pending: 0 });
});

test('a factor needs that many nodes up, and a drain respects the new factor', async () => {
  const nodes = await Nodes.start({ nodes: 5, replicationFactor: 3 });
  nodes.node('n5').kill();
  await nodes.run(3000);
  expect(await setFactor(nodes, 5)).toEqual({
    type: 'refused',
    detail: 'replication factor 5 needs 5 nodes that are up, but only 4 are: add or start nodes first',
  });
  await nodes.restart('n5');
  await nodes.run(2000);
  expect(await setFactor(nodes, 5)).toMatchObject({ type: 'accepted' });
  const admin = nodes.node('n1').admin();
  const options = { dryRun: true, deadlineAt: nodes.now() + 5000 };
  const drain = admin?.changeCluster({ type: 'remove_node', nodeId: 'n2' as NodeId }, options);
  expect((await nodes.done(Promise.resolve(drain))).outcome).toMatchObject({
    detail: expect.stringContaining('the replication factor is 5') as string,
  });
});

test.each(['n1', 'n2', 'n3'])('shrinking drops the replicas of %s, which is down', async (down) => {
  const nodes = await Nodes.start();
  nodes.node(down).kill();
  await nodes.run(3000);
  const risks = expect.arrayContaining([expect.stringContaining('single copy')]) as string[];
  expect(await setFactor(nodes, 1)).toMatchObject({ type: 'accepted', plan: { replicas: 0, risks } });
  await settle(nodes, 1);
  expect([metadataPartition, p1].flatMap((id) => membersOf(nodes.all, id))).not.toContain(down);
});

test('a shrink keeps serving, and picks another replica, if the one that it chose dies', async () => {
  const nodes = await Nodes.start({ settings: { placement: { replaceDownAfterMs: 10_000 } } });
  const preview = await setFactor(nodes, 1, true);
  const dropped = preview.type === 'accepted' ? preview.plan.moves.filter(({ partition }) => partition === p1) : [];
  const kept = nodes.all.find(({ nodeId }) => dropped.every(({ from }) => from !== nodeId));
  const other = nodes.all.find((node) => node !== kept);
  if (kept === undefined || other === undefined) throw new Error('no replica is kept');
  await nodes.lead(other.nodeId);
  const { metadata } = nodes.world.map;
  const admin = other.admin();
  void admin?.transferLeadership(metadataPartition, other.nodeId, nodes.now() + 5000);
  await nodes.until(() => other.replica(metadataPartition)?.status().role === 'leader');
  void admin?.changeCluster({ type: 'set_replicas', factor: 1 }, { dryRun: false, deadlineAt: nodes.now() + 5000 });
  const isDecided = (): boolean => other.holds(metadata, Buffer.from('move/1')) !== 'nothing';
  expect(await nodes.untilEvent(isDecided, 5000)).toBe(true);
  kept.kill();
  await nodes.run(5000);
  expect((await nodes.done(nodes.get(other.nodeId))).outcome.type).toBe('value');
  expect(membersOf(nodes.all, p1)).toHaveLength(3);
  await settle(nodes, 1);
  expect(membersOf(nodes.all, p1)).not.toContain(kept.nodeId);
});

test('a wiped node that held the only copy of a partition may not rejoin', async () => {
  const nodes = await Nodes.start({ nodes: 3, replicationFactor: 1, names: ['n2', 'n3', 'n6', 'n7', 'n8', 'n9'] });
  const [nodeId] = nodes.members;
  const asked = nodes.all.find((node) => node.replica(metadataPartition) !== undefined)?.admin();
  if (nodeId === undefined || asked === undefined) throw new Error('the cluster is incomplete');
  nodes.replaceMachine(nodeId).start();
  await nodes.run(3000);
  const node = { nodeId, http: `http://${nodeId}:1`, peer: `${nodeId}:1`, labels: {}, weight: 1 };
  const added = asked.changeCluster({ type: 'add_node', node }, { dryRun: false, deadlineAt: nodes.now() + 5000 });
  expect((await nodes.done(added)).outcome).toMatchObject({
    type: 'refused',
    detail: expect.stringContaining('held the only copy of partition 1') as string,
  });
});

test('a new member is saved at once, since it may take over the only copy of the metadata group', async () => {
  const nodes = await Nodes.start({ replicationFactor: 1, settings: { placement: { mapSaveDelayMs: 60_000 } } });
  const former = nodes.node(membersOf(nodes.all, metadataPartition)![0]!);
  nodes.addMachine('n4').start();
  await nodes.run(1000);
  const node = { nodeId: 'n4' as NodeId, http: 'http://n4:1', peer: 'n4:1', labels: {}, weight: 1 };
  const options = { dryRun: false, deadlineAt: nodes.now() + 5000 };
  await nodes.done(former.admin()!.changeCluster({ type: 'add_node', node }, options));
  await nodes.until(() => former.replica(metadataPartition) === undefined);
  await nodes.run(1000);
  for (const one of nodes.all) one.kill();
  former.start();
  await nodes.until(() => former.admin() !== undefined);
  const { outcome } = await nodes.done(former.admin()!.clusterStatus());
  expect(outcome.nodes.map(({ nodeId }) => nodeId)).toContain('n4');
});
