/** Listings on whole nodes: one request per peer, confirmed by the term stamps that travel with it. */
import { expect, test } from 'vitest';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import { readAll } from '../../../src/server/service/backend.ts';
import { put } from '../../core/kv/partition.ts';
import { keyIn, lead, n, started, twoLeaders, write } from './backup-world.ts';
import { costOf, list, readPastDeposedLeader, warmUp } from './read-world.ts';
import { Nodes, type NodesOptions } from './world.ts';

const digits = Array.from({ length: 10 }, (_, digit) => String(digit));

async function withTenKeys(options: NodesOptions): Promise<Nodes> {
  const nodes = await Nodes.start(options);
  for (const digit of digits) await write(nodes, 'n1', put(`k/${digit}/`, digit));
  await warmUp(nodes);
  return nodes;
}

test.each([12, 120])('a listing of %i partitions makes two requests and no round', async (partitions) => {
  const nodes = await withTenKeys({ partitions, settings: { raft: { quiesceTicks: 1 } } });
  const folding = { delimiter: Buffer.from('/'), prefixBytes: 2 };
  const cost = { requests: ['n1>n2 read.many', 'n1>n3 read.many'], rounds: [] };
  const keys = async () => expect(await list(nodes, 'n1', 'k/')).toBe(digits.join(' '));
  const folders = async () => expect(await list(nodes, 'n1', 'k/', { folding })).toMatch(/^k\/0\/ .* k\/9\/$/);
  expect(await costOf(nodes, keys)).toEqual(cost);
  expect(await costOf(nodes, folders)).toEqual(cost);
});

test('with five voters, one stamp is no quorum, so each group runs its round', async () => {
  const nodes = await withTenKeys({ nodes: 5, partitions: 5 });
  expect(await list(nodes, 'n1', 'k/')).toBe(digits.join(' '));
  const follower = nodes.all.find((node) => node.replica(1 as PartitionId)?.leads === false)!;
  const leader = nodes.all.find((node) => node.replica(1 as PartitionId)?.leads)!;
  const others = nodes.all.filter((node) => node !== follower && node !== leader);
  for (const { nodeId } of others) nodes.network.block(leader.nodeId, nodeId, new Set());
  const reads = [{ type: 'read', key: Buffer.from(keyIn(nodes, 1, 'k')) }] as const;
  const reading = readAll(follower.servicePorts()!.backend, reads, nodes.now() + 300);
  expect((await nodes.done(started(nodes, follower.nodeId, reading))).outcome).toMatchObject([{ type: 'no_leader' }]);
});

test('a node without replicas lists with one request per leader', async () => {
  const nodes = await withTenKeys({ nodes: 4, replicationFactor: 3, settings: { raft: { quiesceTicks: 1 } } });
  const [outsider] = nodes.others;
  const { requests } = await costOf(nodes, async () => expect(await list(nodes, outsider!, 'k/')).toHaveLength(19));
  expect(requests).toEqual([`${outsider}>${nodes.leaders()[0]} read.many`]);
});

test.each(['n1', 'n2'] as const)('a deposed leader serves no listing through %s', async (at) => {
  expect(await readPastDeposedLeader(at, 'listing')).toBe('no_leader');
});

test('a listing right after a transfer finds the new leader', async () => {
  const nodes = await twoLeaders();
  await write(nodes, 'n1', put(keyIn(nodes, 1, 'k'), 'v'));
  for (const to of [2, 3, 1]) {
    await lead(nodes, 1, n(to));
    for (const at of ['n1', 'n2', 'n3']) expect(await list(nodes, at, 'k')).toBe('v');
  }
});

test('a stamp does not confirm a leader that has not applied all that is committed', async () => {
  const nodes = await twoLeaders();
  const key = keyIn(nodes, 2, 'k');
  await write(nodes, 'n2', put(key, 'v'));
  await warmUp(nodes);
  const state = nodes
    .node('n2')
    .replica(2 as PartitionId)!
    .machineState();
  Object.assign(state, { appliedIndex: state.appliedIndex - 1 });
  expect(await list(nodes, 'n1', 'k')).toBe('no_leader');
});

test('a log entry passes the time of an expired key before a listing omits it', async () => {
  const nodes = await twoLeaders();
  await write(nodes, 'n2', put(keyIn(nodes, 2, 'k'), 'v', { ttlMs: 1000 }));
  await warmUp(nodes);
  // No sweep runs without ticks.
  Object.assign(nodes.node('n2').replica(2 as PartitionId)!, { tick: () => undefined });
  await nodes.run(600);
  const state = () =>
    nodes
      .node('n2')
      .replica(2 as PartitionId)!
      .machineState();
  const before = state();
  expect([before.keys, await list(nodes, 'n1', 'k')]).toEqual([1, '']);
  expect(state().appliedIndex).toBe(before.appliedIndex + 1);
  expect(state().logTime).toBeGreaterThan(before.logTime);
});
