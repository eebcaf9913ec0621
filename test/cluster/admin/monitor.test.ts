/** Cluster events and reachability on simulated nodes, which have no statistics. */
import { describe, expect, test } from 'vitest';
import { eventsMax } from '../../../src/api/limits.ts';
import { EventLog } from '../../../src/cluster/admin/event-log.ts';
import { eventsRpc, mergeEvents, onLocalClock, type Observation } from '../../../src/cluster/admin/events.ts';
import { LiveMap } from '../../../src/cluster/map/live-map.ts';
import { buildPartitionMap } from '../../../src/cluster/map/partition-map.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import type { Term } from '../../../src/core/raft/types.ts';
import type { Admin } from '../../../src/server/service/admin.ts';
import { Nodes, p1 } from '../../server/node/world.ts';

const [n1, n2, n3] = ['n1', 'n2', 'n3'] as [NodeId, NodeId, NodeId];

function ask<T>(nodes: Nodes, at: string, call: (admin: Admin) => Promise<T>) {
  nodes.world.scheduler.maySettlePromises();
  return nodes.done(call(nodes.node(at).admin()!));
}

async function events(nodes: Nodes, at: string) {
  return (await ask(nodes, at, (admin) => admin.events(100))).outcome;
}

async function details(nodes: Nodes, at: string, ...types: string[]): Promise<string[]> {
  return (await events(nodes, at)).filter(({ type }) => types.includes(type)).map(({ detail }) => detail);
}

test('every node lists the same events, which outlive the restart of the node that they concern', async () => {
  const nodes = await Nodes.start();
  await nodes.lead('n3');
  const elected = `n3 became the leader of partition 1 in term ${nodes.replica('n3').status().term}`;
  await nodes.run(100);
  nodes.node('n3').kill();
  await nodes.run(3000);
  const [successor] = nodes.leaders();
  nodes.node('n3').start();
  await nodes.run(3000);

  const listed = await events(nodes, 'n3');
  expect(await events(nodes, 'n1')).toEqual(listed);
  expect(await events(nodes, 'n2')).toEqual(listed);
  expect(listed.map(({ atMs }) => atMs)).toEqual(listed.map(({ atMs }) => atMs).toSorted((a, b) => b - a));
  const elections = listed.filter(({ type, partition }) => type === 'election' && partition === p1);
  const at = elections.findIndex(({ detail }) => detail === elected);
  expect(elections[at - 1]?.node).toBe(successor);
  expect(new Set(elections.map(({ detail }) => detail)).size).toBe(elections.length);
  expect(await details(nodes, 'n3', 'node_down', 'node_up')).toEqual([
    'n3 is reachable again from n1, n2',
    'n3 became unreachable from n1, n2',
  ]);
});

test('replacing a node lists each step once', async () => {
  const nodes = await Nodes.start();
  nodes.addMachine('n4').start();
  const node = { nodeId: 'n4' as NodeId, http: 'http://n4:1', peer: 'n4:1', labels: {}, weight: 1 };
  await nodes.run(500);
  for (const change of [{ type: 'add_node', node } as const, { type: 'remove_node', nodeId: n2 } as const]) {
    await ask(nodes, 'n1', (admin) => admin.changeCluster(change, { dryRun: false, deadlineAt: admin.nowMs() + 5000 }));
    await nodes.run(10_000);
  }
  expect(await details(nodes, 'n4', 'member', 'node_down', 'node_up')).toEqual([
    'n2 was removed from the cluster',
    'n2 is draining',
    'n4 joined the cluster',
    'n4 is joining the cluster',
  ]);
  expect((await details(nodes, 'n4', 'move')).toSorted()).toEqual([
    'partition 0 moved from n1 to n4',
    'partition 0 moved from n2 to n1',
    'partition 1 moved from n2 to n4',
  ]);
});

test('a cancelled drain is not listed as a join', async () => {
  const nodes = await Nodes.start({ nodes: 4, replicationFactor: 3, partitions: 4 });
  const dead = nodes.all.find((node) => node.replica(0 as PartitionId) === undefined)!;
  const drained = nodes.all.find((node) => node.replica(0 as PartitionId)?.status().role === 'follower')!.nodeId;
  dead.kill();
  await nodes.run(3000);
  for (const type of ['remove_node', 'cancel_drain'] as const) {
    const options = { dryRun: false, deadlineAt: nodes.node(drained).admin()!.nowMs() + 5000 };
    await ask(nodes, drained, (admin) => admin.changeCluster({ type, nodeId: drained }, options));
    await nodes.run(1000);
  }
  expect(await details(nodes, drained, 'member')).toEqual([
    `the drain of ${drained} was cancelled`,
    `${drained} is draining`,
  ]);
});

test('a node without figures is reachable, and a frozen or dead one delays a call by one timeout at most', async () => {
  const nodes = await Nodes.start({ nodes: 5 });
  nodes.node('n4').pause();
  nodes.node('n5').kill();
  const stats = await ask(nodes, 'n1', (admin) => admin.stats());
  expect(stats.outcome.map(({ reachable }) => reachable)).toEqual([true, true, true, false, false]);
  const listing = await ask(nodes, 'n1', (admin) => admin.events(1));
  expect(listing.outcome).toHaveLength(1);
  expect(Math.max(stats.tookMs, listing.tookMs)).toBeLessThan(nodes.world.config.limits.statusTimeoutMs + 10);
});

test('polling leaves a quiesced partition asleep', async () => {
  const nodes = await Nodes.start();
  const isAsleep = (): boolean => ['n1', 'n2', 'n3'].every((name) => nodes.replica(name).status().quiesced);
  await nodes.until(isAsleep, 60_000);
  const admin = nodes.node('n1').admin()!;
  nodes.world.scheduler.maySettlePromises();
  const polled = Promise.all([admin.stats(), admin.events(10), admin.clusterStatus(), admin.partitionStatus()]);
  expect(await nodes.untilEvent(() => !isAsleep(), 1000)).toBe(false);
  await nodes.done(polled);
});

describe('the log of one node', () => {
  function newLog(): EventLog {
    const members = [n1, n2, n3].map((nodeId) => ({ nodeId, http: `http://${nodeId}:1`, peer: `${nodeId}:1` }));
    const map = new LiveMap(buildPartitionMap({ partitions: 1, replicationFactor: 3, nodes: members }));
    return new EventLog({ nodeId: n1, map, clock: { wallMs: () => 0 } });
  }
  const ledBy = (nodeId: NodeId, term: number) => ({ leader: () => ({ nodeId, term: term as Term }) });

  test('does not record an election when a new or restarted replica finds an existing leader', () => {
    const log = newLog();
    for (const replica of [ledBy(n2, 5), ledBy(n2, 5), ledBy(n3, 6), undefined, ledBy(n2, 9)]) {
      log.leaderChanged(p1, replica);
    }
    expect(log.recent(10).map(({ id }) => id)).toEqual(['election 1 6']);
  });

  test('drops its oldest events', () => {
    const log = newLog();
    for (let term = 1; term <= eventsMax + 5; term += 1) log.leaderChanged(p1, ledBy(n1, term));
    expect(log.recent(2 * eventsMax)[0]?.id).toBe('election 1 6');
  });

  test('keeps a failure that caused more elections than it holds, and so does the merge', () => {
    const log = newLog();
    log.peerDown(n3);
    for (let term = 1; term <= 2 * eventsMax; term += 1) log.leaderChanged(p1, ledBy(n1, term));
    const other: Observation = { id: 'move 1 2', atMs: 1, type: 'move', partition: p1, detail: '' };
    const merged = mergeEvents(
      new Map([
        [n1, log.recent(eventsMax)],
        [n2, [other]],
      ]),
      eventsMax,
    );
    expect([merged.length, merged.at(-1)?.type]).toEqual([eventsMax, 'node_down']);
  });

  test('counts a peer as lost from its refusal until it has returned, but not for a quick reconnect', () => {
    const log = newLog();
    for (const peer of [n2, n3]) log.peerDown(peer);
    log.peerRefused(n3);
    expect(log.lostSince(0)).toEqual([n3]);
    for (const peer of [n2, n3]) log.peerUp(peer);
    expect([log.lostSince(0), log.lostSince(1)]).toEqual([[n3], []]);
  });
});

test('merging keeps separate outages apart', () => {
  const down = (atMs: number): Observation => ({ atMs, type: 'node_down', node: n3, detail: 'lost' });
  const reports = new Map([
    [n1, [down(1000), down(2000)]],
    [n2, [down(999), down(2001), down(60_000)]],
  ]);
  expect(mergeEvents(reports, 10).map(({ atMs, detail }) => `${atMs} ${detail}`)).toEqual([
    '60000 lost from n2',
    '2000 lost from n1, n2',
    '999 lost from n1, n2',
  ]);
});

test('the times of a peer are corrected by whole seconds if its clock differs, and not for a slow response', () => {
  const timeOf = (reportedAtMs: number) =>
    onLocalClock([{ atMs: 500_000, type: 'move', detail: '', reportedAtMs }], {
      sentAtMs: 600_000,
      receivedAtMs: 603_000,
    })[0]?.atMs;
  expect([599_800, 602_900].map(timeOf)).toEqual([500_000, 500_000]);
  expect([540_100, 663_100].map(timeOf)).toEqual([560_000, 440_000]);
});

test('an event of an unknown type or with a bad time is skipped', () => {
  const good = { atMs: 1, type: 'move', detail: '', reportedAtMs: 2 };
  const sent = [{ ...good, type: 'merge' }, { ...good, atMs: 2 ** 53 - 1 }, null, good];
  expect(eventsRpc.decodeResponse(sent, { limit: 10 })).toEqual([good]);
});
