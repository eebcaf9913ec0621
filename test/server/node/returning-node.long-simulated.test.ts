/** A node returns after every member that it knows has been replaced, on whole simulated nodes. */
import { expect, test } from 'vitest';
import { removalAdvice } from '../../../src/network/transport/removal-notice.ts';
import type { ClusterChange } from '../../../src/cluster/admin/change-types.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { Nodes } from './world.ts';

async function change(nodes: Nodes, at: string, asked: ClusterChange): Promise<void> {
  const admin = nodes.node(at).admin()!;
  nodes.world.scheduler.maySettlePromises();
  const changing = admin.changeCluster(asked, { dryRun: false, deadlineAt: admin.nowMs() + 10_000 });
  expect((await nodes.done(changing, 20_000)).outcome).toMatchObject({ type: 'accepted' });
}

async function add(nodes: Nodes, name: string): Promise<void> {
  nodes.addMachine(name).start();
  await nodes.run(100);
  const node = { nodeId: name as NodeId, http: `http://${name}:1`, peer: `${name}:1`, labels: {}, weight: 1 };
  await change(nodes, 'n1', { type: 'add_node', node });
  await nodes.run(10_000);
}

async function remove(nodes: Nodes, name: string): Promise<void> {
  await change(nodes, 'n4', { type: 'remove_node', nodeId: name as NodeId });
  for (let waitedMs = 0; waitedMs < 200_000; waitedMs += 1000) {
    const { outcome } = await nodes.done(nodes.node('n4').admin()!.clusterStatus());
    if (outcome.nodes.find(({ nodeId }) => nodeId === name)?.state === 'removed') return nodes.node(name).kill();
    await nodes.run(1000);
  }
  expect.unreachable(`${name} is not removed`);
}

/** n3 is down, and n4, n5 and n6 have taken the place of n1 and n2. */
async function replacedWithoutN3(): Promise<Nodes> {
  const nodes = await Nodes.start({ announces: true, settings: { placement: { replaceDownAfterMs: 5000 } } });
  nodes.node('n3').kill();
  for (const name of ['n4', 'n5', 'n6']) await add(nodes, name);
  for (const name of ['n1', 'n2']) await remove(nodes, name);
  return nodes;
}

test('it takes the map from a member that dials it, and serves again', async () => {
  const nodes = await replacedWithoutN3();
  nodes.node('n3').start();
  await nodes.until(() => nodes.node('n3').admin()?.readiness().ready === true, 20_000);
  expect((await nodes.done(nodes.get('n3'))).outcome).toMatchObject({ type: 'value' });
});

test('it learns that it was removed too, and nothing else', async () => {
  const nodes = await replacedWithoutN3();
  nodes.world.raftChecker.isLost = (nodeId) => nodeId === 'n3';
  await remove(nodes, 'n3');
  nodes.node('n3').start();
  const admin = () => nodes.node('n3').admin();
  await nodes.until(() => admin()?.readiness().reasons.join() === removalAdvice('n3'), 40_000);
  expect(admin()?.locate(Buffer.from('any')).replicas.toSorted()).toEqual(['n1', 'n2', 'n3']);
});
