/** Cluster changes on whole simulated nodes, one of which the controller alone cannot reach. */
import { expect, test } from 'vitest';
import { metadataPartition } from '../../../src/cluster/map/records.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { Nodes } from './world.ts';

test('a drain that needs that node ends under another controller', async () => {
  const nodes = await Nodes.start({ nodes: 4, replicationFactor: 3, partitions: 4 });
  const controller = nodes.all.find((node) => node.replica(metadataPartition)?.status().role === 'leader')!;
  const cut = nodes.all.find((node) => node.replica(metadataPartition) === undefined)!.nodeId;
  const drained = nodes.all.find(({ nodeId }) => nodeId !== cut && nodeId !== controller.nodeId)!.nodeId;
  nodes.network.blockDials(controller.nodeId, cut);
  nodes.network.blockDials(cut, controller.nodeId);
  await nodes.run(5000);
  const admin = controller.admin()!;
  const options = { dryRun: false, deadlineAt: admin.nowMs() + 5000 };
  await nodes.done(admin.changeCluster({ type: 'remove_node', nodeId: drained }, options));
  const stateOf = async (nodeId: NodeId) =>
    (await nodes.done(admin.clusterStatus())).outcome.nodes.find((node) => node.nodeId === nodeId)?.state;
  for (let waitedMs = 0; waitedMs < 200_000 && (await stateOf(drained)) !== 'removed'; waitedMs += 2000) {
    await nodes.run(2000);
  }
  const { outcome } = await nodes.done(admin.operations(admin.nowMs() + 5000));
  expect([await stateOf(drained), outcome]).toMatchObject(['removed', { waiting: [] }]);
});
