/** What a whole node must know before it takes part in Raft. */
import { expect, onTestFinished, test, vi } from 'vitest';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { GroupHost } from '../../../src/cluster/host/group-host.ts';
import { Nodes, p1 } from './world.ts';

test('an initial member starts no replica until the cluster is bootstrapped', async () => {
  const nodes = await Nodes.start();
  const n1 = nodes.node('n1');
  nodes.node('n2').kill();
  nodes.node('n3').kill();
  n1.wipe();
  n1.start();
  await nodes.run(2000);
  expect(n1.identity()?.identity().formation.phase).toBe('unformed');
  expect(n1.admin()?.readiness().ready).toBe(false);
  expect(n1.replica(p1)).toBeUndefined();
});

test('a node hears from no leader while its peers have seen a later start of it', async () => {
  const nodes = await Nodes.start();
  nodes.node('n3').kill();
  for (const peer of ['n1', 'n2']) {
    nodes
      .node(peer)
      .identity()
      ?.savePeer('n3' as NodeId, { startCount: 5, nonce: 'later' });
  }
  nodes.node('n3').start();
  await nodes.run(3000);
  expect(nodes.leaders()).toHaveLength(1);
  expect(nodes.replica('n3').leader()).toBeUndefined();
});

test('a wiped initial member starts no replica when it finds the cluster bootstrapped', async () => {
  const nodes = await Nodes.start();
  const n1 = nodes.node('n1');
  const startGroups = vi.spyOn(GroupHost.prototype, 'start');
  onTestFinished(() => startGroups.mockRestore());
  n1.wipe();
  n1.start();
  const { starts } = n1;
  await nodes.until(() => n1.starts > starts);
  expect(startGroups).not.toHaveBeenCalled();
});
