/** What the status and `/readyz` say while links are broken or a follower lags, and whether that is true. */
import { describe, expect, test } from 'vitest';
import type { ClusterStatus } from '../../../src/cluster/admin/status-types.ts';
import { encodeCommand } from '../../../src/core/kv/command.ts';
import { unconditional } from '../../../src/core/kv/types.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import type { Admin } from '../../../src/server/service/admin.ts';
import { Random } from '../../tools/simulator/random.ts';
import { putBytes } from '../../tools/simulator/workload/client.ts';
import { Clients } from './clients.ts';
import { Nodes, type NodesOptions } from './world.ts';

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

const toleratedAt = async (nodes: Nodes, name: string) => (await statusAt(nodes, name)).survival.nodes;
const reasonsAt = (nodes: Nodes, name: string) => adminOf(nodes, name).readiness().reasons;

function cut(nodes: Nodes, one: NodeId, other: NodeId): void {
  nodes.network.block(one, other, new Set());
  nodes.network.block(other, one, new Set());
}

/** The node leads the metadata group too, and both groups have quiesced. */
async function ledBy(leader: NodeId, options: NodesOptions = {}): Promise<Nodes> {
  const nodes = await Nodes.start(options);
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
  for (const name of [n1, n2, n3]) {
    expect([await toleratedAt(nodes, name), nodes.node(name).readings()?.survival.nodes]).toEqual([0, 0]);
  }
  expect(nodes.node(n2).readings()?.brokenLinks).toBe(1);
  expect([n1, n2, n3].flatMap((name) => reasonsAt(nodes, name))).toEqual([]);
});

test('a follower whose disk takes no entries does not count, and is not ready', async () => {
  const nodes = await ledBy(n1);
  nodes.hung.add(n3);
  new Clients(nodes, new Random(1, 'clients')).start();
  await nodes.run(7000);
  expect([await toleratedAt(nodes, n2), nodes.node(n2).readings()?.survival.nodes]).toEqual([0, 0]);
  expect([n1, n2, n3].map((name) => reasonsAt(nodes, name))).toEqual([
    [],
    [],
    ['this node has not caught up in partitions 1'],
  ]);
});

test('a node that returns is ready only once it has caught up, and then one node may fail again', async () => {
  // Each round trip carries one entry.
  const nodes = await ledBy(n1, { settings: { raft: { appendBytesMax: 1, inflightMessagesMax: 1 } } });
  nodes.node(n3).kill();
  const clients = new Clients(nodes, new Random(1, 'clients'));
  clients.start();
  await nodes.run(2000);
  await clients.stop();
  nodes.network.clog(n1, n3, 20);
  nodes.node(n3).start();
  await nodes.until(() => nodes.node(n3).admin()?.readiness().ready === true);
  expect(nodes.replica(n3).status().lastIndex).toBe(nodes.replica(n1).status().lastIndex);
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

test('nodes that lag behind each other stay ready, although no node may fail', async () => {
  const nodes = await Nodes.start({ partitions: 3 });
  await nodes.run(settleMs);
  // Each node takes no entries from one leader, while its links work.
  const starved = new Map([
    [n1, n2],
    [n2, n3],
    [n3, n1],
  ]);
  for (const node of nodes.all) {
    for (const { id } of nodes.world.map.partitions) {
      const replica = node.replica(id);
      if (replica === undefined) continue;
      const receive = replica.receive.bind(replica);
      replica.receive = (from, message) => {
        if (message.type !== 'AppendEntriesRequest' || starved.get(from) !== node.nodeId) receive(from, message);
      };
    }
  }
  new Clients(nodes, new Random(1, 'clients')).start();
  await nodes.run(7000);
  expect((await statusAt(nodes, n1)).nodes.map(({ leads }) => leads)).toEqual([1, 1, 1]);
  expect([await toleratedAt(nodes, n1), ...[n1, n2, n3].flatMap((name) => reasonsAt(nodes, name))]).toEqual([0]);
});

describe('a node that cannot reach the leader, while another node reaches both', () => {
  test('gives the same status as the others, and lists the operations', async () => {
    const nodes = await ledBy(n3);
    cut(nodes, n1, n3);
    await nodes.run(settleMs);
    const status = await statusAt(nodes, n1);
    expect(status.nodes.map(({ state, leads }) => `${state} ${leads}`)).toEqual(['up 0', 'up 0', 'up 1']);
    expect(status.metadata.quorum).toEqual({ voters: [n1, n2, n3], inSync: [n2, n3], cuts: [[n1, n3]] });
    for (const name of [n2, n3]) expect(await statusAt(nodes, name)).toEqual(status);
    const admin = adminOf(nodes, n1);
    expect((await nodes.done(admin.operations(admin.nowMs() + 2000))).outcome.type).toBe('operations');
  });

  test.each(['with', 'without'])('serves reads and writes, %s a replica of its own', async (kind) => {
    const nodes = await Nodes.start({ nodes: 4, replicationFactor: 3 });
    const [leader, follower] = nodes.members as [NodeId, NodeId];
    const entry = kind === 'with' ? follower : (nodes.others[0] as NodeId);
    await nodes.lead(leader);
    await nodes.run(settleMs);
    cut(nodes, entry, leader);
    await nodes.run(settleMs);
    const key = Buffer.from('k');
    const body = encodeCommand({ type: 'put', key, value: key, contentType: '', ttlMs: 0, conditions: unconditional });
    const options = { route: 'forward', deadlineAt: nodes.now() + 2000, hops: 0 } as const;
    const written = await nodes.done(nodes.node(entry).execute({ type: 'write', key, body }, options));
    expect(written.outcome).toMatchObject({ type: 'done', origin: { nodeId: leader } });
    expect((await nodes.done(nodes.get(entry))).outcome).toMatchObject({ type: 'value', origin: { nodeId: leader } });
  });
});

test('no node is asked to relay to a node that all have lost', async () => {
  const nodes = await ledBy(n1);
  nodes.node(n3).kill();
  await nodes.run(settleMs);
  nodes.asked.length = 0;
  await nodes.run(settleMs);
  expect((await statusAt(nodes, n1)).nodes.map(({ state }) => state)).toEqual(['up', 'up', 'down']);
  expect(nodes.asked.filter((request) => request.includes('status.'))).toEqual([]);
  expect(nodes.node(n1).readings()?.brokenLinks).toBe(0);
});

test('a follower that is receiving a long frame shows as up through its leader too', async () => {
  const nodes = await ledBy(n1, { sockets: true });
  nodes.world.sockets!.wire(n1, n3).bytesPerSecond = 20_000;
  await nodes.done(putBytes({ ...nodes.world, random: new Random(1) }, nodes.node(n1), Buffer.from('k'), 100_000));
  expect((await statusAt(nodes, n1)).nodes.map(({ state }) => state)).toEqual(['up', 'up', 'up']);
});
