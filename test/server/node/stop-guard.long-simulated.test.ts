/** When a node may stop. */
import { expect, test } from 'vitest';
import { stopReservationMs } from '../../../src/api/limits.ts';
import { StopGuard } from '../../../src/cluster/admin/stop-guard.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import type { Admin } from '../../../src/server/service/admin.ts';
import { Random } from '../../tools/simulator/random.ts';
import { Clients } from './clients.ts';
import { Nodes, type NodesOptions } from './world.ts';

const [n1, n2, n3] = ['n1', 'n2', 'n3'] as [NodeId, NodeId, NodeId];
const done = { type: 'done' };
const waiting = (reason: string, allStopping = false) => ({
  type: 'waiting',
  reason: expect.stringContaining(reason) as string,
  allStopping,
});

async function settled(options?: NodesOptions): Promise<Nodes> {
  const nodes = await Nodes.start(options);
  await nodes.run(5000);
  return nodes;
}

function request(nodes: Nodes, nodeId: NodeId, through = nodeId) {
  nodes.world.scheduler.maySettlePromises();
  return (nodes.node(through).admin() as Admin).prepareStop(nodeId);
}

const ask = async (nodes: Nodes, nodeId: NodeId, through = nodeId) =>
  (await nodes.done(request(nodes, nodeId, through))).outcome;

test('a second node waits from the permission of the first until that one is back', async () => {
  const nodes = await settled({ partitions: 3 });
  expect([await ask(nodes, n1, n3), await ask(nodes, n1)]).toEqual([done, done]);
  expect(await ask(nodes, n2)).toEqual(waiting('n1 is about to stop'));
  expect(nodes.all.map((node) => node.readings()?.isWaitingToStop)).toEqual([false, true, false]);
  nodes.node(n1).kill();
  await nodes.run(5000);
  expect(await ask(nodes, n2, n3)).toEqual(
    waiting('3 of 3 partitions and the metadata group would have no quorum without n2: n1 is down'),
  );
  expect(await ask(nodes, n1, n3)).toEqual(done);
  nodes.node(n1).start();
  await nodes.run(5000);
  expect(await ask(nodes, n2)).toEqual(done);
});

test('a reservation that is not used expires', async () => {
  const nodes = await settled();
  await ask(nodes, n1);
  await nodes.run(stopReservationMs - 1000);
  expect(await ask(nodes, n2)).toEqual(waiting('n1 is about to stop'));
  await nodes.run(1000);
  expect(await ask(nodes, n2)).toEqual(done);
});

test.each([0, 10, 30, 50, 70, 90, 130, 170])('two nodes that ask %i ms apart are not both allowed', async (gapMs) => {
  const nodes = await settled({ distanceMs: () => 20 });
  const first = request(nodes, n1);
  await nodes.run(gapMs);
  const { outcome } = await nodes.done(Promise.all([first, request(nodes, n2)]));
  expect(outcome).not.toEqual([done, done]);
  expect([await ask(nodes, n1), await ask(nodes, n2)].filter(({ type }) => type === 'done')).toHaveLength(1);
});

test('beside a follower that lags, only that follower may stop', async () => {
  const nodes = await settled();
  await nodes.lead(n1);
  nodes.hung.add(n3);
  new Clients(nodes, new Random(1, 'clients')).start();
  await nodes.run(7000);
  expect([await ask(nodes, n2), await ask(nodes, n3)]).toEqual([waiting('n3 is down or not in sync'), done]);
});

test('with a cut link, one of its ends may stop, and the other learns that through the third node', async () => {
  const nodes = await settled();
  nodes.network.block(n1, n3, new Set());
  nodes.network.block(n3, n1, new Set());
  await nodes.run(30_000);
  expect(await ask(nodes, n2)).toEqual(waiting('a link between the other nodes is broken'));
  await nodes.run(10_000);
  expect(await ask(nodes, n1, n3)).toEqual(waiting('Ask n1 itself'));
  expect([await ask(nodes, n1), await ask(nodes, n3)]).toEqual([done, waiting('n1 is about to stop')]);
});

test('five replicas allow a stop beside one that is down, but not beside two', async () => {
  const nodes = await settled({ nodes: 5 });
  for (const nodeId of [n1, n2]) {
    expect(await ask(nodes, nodeId)).toEqual(done);
    nodes.node(nodeId).kill();
    await nodes.run(5000);
  }
  expect(await ask(nodes, n3)).toEqual(waiting('n1, n2 are down'));
});

test('a shutdown needs the request of every member, and one that is down has made none', async () => {
  const nodes = await settled();
  await ask(nodes, n1);
  nodes.node(n1).kill();
  expect([await ask(nodes, n2), await ask(nodes, n3)]).toEqual([waiting('n1 is down'), waiting('n1 is down')]);
  nodes.node(n1).start();
  await nodes.run(15_000);
  expect([await ask(nodes, n1), await ask(nodes, n2), await ask(nodes, n3)]).toEqual([
    done,
    waiting('n1'),
    waiting('n1', true),
  ]);
});

test('no wait helps an unknown node, or a store with one copy', async () => {
  const nodes = await settled({ nodes: 1 });
  expect([await ask(nodes, n2, n1), await ask(nodes, n1)]).toMatchObject([{ type: 'not_found' }, { type: 'refused' }]);
});

test('once one node has seen a shutdown, the others follow, although a member has left since', async () => {
  const nodes = await settled();
  for (const nodeId of [n1, n2, n3]) await ask(nodes, nodeId);
  nodes.node(n1).kill();
  expect(await ask(nodes, n2)).toEqual(waiting('n1 is down', true));
  for (let second = 0; second < 10; second += 1) {
    for (const nodeId of [n2, n3]) await ask(nodes, nodeId);
    await nodes.run(1000);
  }
  expect(await ask(nodes, n2)).toEqual(waiting('n1 is down'));
});

test('a dry run reserves nothing, and does not count towards a shutdown', async () => {
  const nodes = await settled();
  const check = async () => (await nodes.done(nodes.node(n1).admin()!.prepareStop(n1, { dryRun: true }))).outcome;
  expect([await check(), await ask(nodes, n2)]).toEqual([done, done]);
  expect([await check(), await ask(nodes, n3)]).toEqual([
    waiting('n2 is about to stop'),
    waiting('n2 is about to stop'),
  ]);
});

test('a node whose reservation cannot be read counts as down, although it reports healthy replicas', async () => {
  const nodes = await settled();
  const { map } = nodes.world;
  const reports = new Map(nodes.all.map((node) => [node.nodeId, node.readings()!.replicas]));
  const guard = new StopGuard({
    nodeId: n1,
    map,
    transport: { request: (to) => (to === n2 ? Promise.reject(new Error('timeout')) : Promise.resolve('none')) },
    reports: () => Promise.resolve(reports),
    statusTimeoutMs: 500,
    clock: { monotonicMs: () => 0 },
    logger: { info: () => undefined, warn: () => undefined },
  });
  expect(await guard.prepare(n1)).toEqual(waiting('without n1: n2 is down'));
});
