/** What the status and `/readyz` say while links are broken or a follower lags, and whether that is true. */
import { expect, test } from 'vitest';
import type { ClusterStatus } from '../../../src/cluster/admin/status-types.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import type { Admin } from '../../../src/server/service/admin.ts';
import { Random } from '../../../src/testing/sim/random.ts';
import { Clients } from './clients.ts';
import { Nodes } from './world.ts';

const [n1, n2, n3] = ['n1', 'n2', 'n3'] as [NodeId, NodeId, NodeId];
/** Long enough for the groups to quiesce, and for a broken link to be noticed. */
const settleMs = 5000;

function adminOf(nodes: Nodes, name: string): Admin {
  nodes.world.scheduler.maySettlePromises();
  return nodes.node(name).admin() as Admin;
}

async function statusAt(nodes: Nodes, name: string): Promise<ClusterStatus> {
  return (await nodes.done(adminOf(nodes, name).clusterStatus())).outcome;
}

const toleratedAt = async (nodes: Nodes, name: string) => (await statusAt(nodes, name)).survival?.nodes;
const reasonsAt = (nodes: Nodes, name: string) => adminOf(nodes, name).readiness().reasons;

function cut(nodes: Nodes, one: NodeId, other: NodeId): void {
  nodes.network.block(one, other, new Set());
  nodes.network.block(other, one, new Set());
}

/** The node leads the metadata group too, and both groups have quiesced. */
async function ledBy(leader: NodeId): Promise<Nodes> {
  const nodes = await Nodes.start();
  await nodes.lead(leader);
  const admin = adminOf(nodes, leader);
  await nodes.done(admin.transferLeadership(nodes.world.map.metadata.id, leader, admin.nowMs() + 5000));
  await nodes.run(settleMs);
  return nodes;
}

test('a follower that cannot dial its peers does not count, and is not ready, until it can again', async () => {
  const nodes = await ledBy(n1);
  for (const peer of [n1, n2]) nodes.network.blockDials(n3, peer);
  await nodes.run(settleMs);
  expect([await toleratedAt(nodes, n1), await toleratedAt(nodes, n2)]).toEqual([0, 0]);
  expect([n1, n2, n3].map((name) => reasonsAt(nodes, name).length > 0)).toEqual([false, false, true]);
  nodes.network.heal();
  await nodes.run(settleMs);
  expect([await toleratedAt(nodes, n1), reasonsAt(nodes, n3)]).toEqual([1, []]);
});

test('no node may fail while two followers cannot reach each other, and all nodes stay ready', async () => {
  const nodes = await ledBy(n2);
  cut(nodes, n1, n3);
  await nodes.run(settleMs);
  expect(await toleratedAt(nodes, n2)).toBe(0);
  expect([n1, n2, n3].flatMap((name) => reasonsAt(nodes, name))).toEqual([]);
});

test('a follower whose disk takes no entries does not count, and is not ready', async () => {
  const nodes = await ledBy(n1);
  nodes.hung.add(n3);
  new Clients(nodes, new Random(1, 'clients')).start();
  await nodes.run(7000);
  expect(await toleratedAt(nodes, n2)).toBe(0);
  expect([n1, n2, n3].map((name) => reasonsAt(nodes, name))).toEqual([
    [],
    [],
    ['this node has not caught up in partitions 1'],
  ]);
});

test('a node that returns is ready only once it has caught up, and then one node may fail again', async () => {
  const nodes = await ledBy(n1);
  nodes.node(n3).kill();
  await new Clients(nodes, new Random(1, 'clients')).write(20);
  await nodes.run(2000);
  nodes.network.clog(n1, n3, 100);
  nodes.node(n3).start();
  await nodes.until(() => nodes.node(n3).admin()?.readiness().ready === true);
  expect(await toleratedAt(nodes, n2)).toBe(1);
});

test('under writes, a distant follower always counts and is always ready', async () => {
  const nodes = await Nodes.start({ distanceMs: (from, to) => (from === n3 || to === n3 ? 150 : 1) });
  await nodes.lead(n1);
  new Clients(nodes, new Random(1, 'clients')).start();
  await nodes.run(2000);
  for (let round = 0; round < 25; round += 1) {
    expect([await toleratedAt(nodes, n2), reasonsAt(nodes, n3)]).toEqual([1, []]);
  }
  expect(nodes.asked.filter((request) => request.endsWith('status.relay'))).toEqual([]);
});

test('the loss of a leader that does not respond makes its followers unready only while they vote', async () => {
  const nodes = await ledBy(n1);
  for (const peer of [n2, n3]) cut(nodes, n1, peer);
  const reasons = new Set<string>();
  await nodes.until(() => {
    for (const name of [n2, n3]) reasons.add(reasonsAt(nodes, name)[0] ?? '');
    return nodes.leaders().some((name) => name !== n1);
  });
  expect([...reasons].filter((reason) => reason.includes('link'))).toEqual([]);
});
