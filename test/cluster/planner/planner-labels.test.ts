/** Rebalancing never makes a partition share more zones or hosts, and separates replicas where it can. */
import { expect, test } from 'vitest';
import { textHash } from '../../../src/core/kv/key-hash.ts';
import { planMoves } from '../../../src/cluster/planner/planner.ts';
import type { PlanNode, PlanPartition } from '../../../src/cluster/planner/types.ts';
import { buildRing, replicasFor } from '../../../src/cluster/placement/ring.ts';
import {
  after,
  loads,
  node,
  nodes,
  partitions,
  request,
  settled,
  sharing,
  standing,
  worse,
  zoned,
} from './planner-world.ts';

function shared(members: readonly PlanNode[], held: readonly PlanPartition[]): { zones: number; hosts: number } {
  const each = held.map((partition) => sharing(members, partition));
  const sum = (of: 'zones' | 'hosts'): number => each.reduce((total, one) => total + one[of], 0);
  return { zones: sum('zones'), hosts: sum('hosts') };
}

test('a node joins one of three zones: it takes over from that zone only, and each partition stays in all three', () => {
  const asked = request(zoned('a1', 'b1', 'c1', 'b2'), settled(zoned('a1', 'b1', 'c1'), 12));
  const plan = planMoves(asked);
  expect(loads(asked.nodes, after(asked, plan))).toEqual([12, 6, 12, 6]);
  expect(new Set(plan.moves.map(({ from, to }) => `${from} ${to}`))).toEqual(new Set(['b1 b2']));
  expect(plan.fraction).toBe(plan.ideal);
  expect(shared(asked.nodes, after(asked, plan)).zones).toBe(0);
});

test('new zones receive replicas of partitions that were entirely in one zone', () => {
  const held = settled(zoned('a1', 'a2', 'a3'), 10);
  const asked = request(zoned('a1', 'a2', 'a3', 'b1', 'c1'), held);
  const made = after(asked, planMoves(asked));
  expect(loads(asked.nodes, made)).toEqual([4, 3, 3, 10, 10]);
  expect(worse(asked.nodes, held, made)).toEqual([]);
  // Each partition has three pairs in zone a. The first replica to leave removes two pairs, and the second the last.
  expect(shared(asked.nodes, held).zones).toBe(30);
  expect(shared(asked.nodes, made).zones).toBe(0);
});

test('with balanced loads, partitions that are each in one zone exchange replicas', () => {
  const asked = request(zoned('a1', 'a2', 'b1', 'b2'), partitions('a1 a2', 'b1 b2'), { replicationFactor: 2 });
  const plan = planMoves(asked);
  const made = after(asked, plan);
  expect(plan.moves).toHaveLength(2);
  expect(loads(asked.nodes, made)).toEqual([1, 1, 1, 1]);
  expect(shared(asked.nodes, made).zones).toBe(0);
});

test('a shared host is separated, but never by sharing a zone', () => {
  const members = [
    node('n1', { labels: { zone: 'a', host: 'h1' } }),
    node('n2', { labels: { zone: 'b', host: 'h1' } }),
    node('n3', { labels: { zone: 'a', host: 'h2' } }),
    node('n4', { labels: { zone: 'b', host: 'h3' } }),
  ];
  const free = request(members, partitions('n1 n2'), { replicationFactor: 2 });
  expect(shared(members, after(free, planMoves(free)))).toEqual({ zones: 0, hosts: 0 });
  const bound = request(standing(members, { n4: 'keeps', n1: 'keeps' }), free.partitions, { replicationFactor: 2 });
  expect(planMoves(bound).moves).toEqual([]);
});

test('a separation that ends no majority respects quotas, so the only node of a zone is not overloaded', () => {
  const members = zoned('a1', 'a2', 'a3', 'a4', 'b1');
  const asked = request(members, settled(members.slice(0, 4), 20));
  const plan = planMoves(asked);
  expect(loads(members, after(asked, plan))).toEqual([12, 12, 12, 12, 12]);
  expect(plan.fraction).toBe(plan.ideal);
});

test('the replicas of a zone’s only node move elsewhere, and return when the zone gets a new node', () => {
  const members = zoned('a1', 'a2', 'b1', 'b2', 'c1');
  const drained = request(standing(members, { c1: 'leaves' }), settled(members, 12), { balance: false });
  const plan = planMoves(drained);
  const crowded = after(drained, plan);
  expect(plan.problems).toEqual([]);
  expect(loads(members, crowded)).toEqual([9, 9, 9, 9, 0]);
  expect(shared(members, crowded).zones).toBe(12);
  const again = request(zoned('a1', 'a2', 'b1', 'b2', 'c2', 'c3'), crowded);
  const spread = after(again, planMoves(again));
  expect(loads(again.nodes, spread)).toEqual([6, 6, 6, 6, 6, 6]);
  expect(shared(again.nodes, spread).zones).toBe(0);
});

test('a required move goes where it shares least, even to a heavily loaded node', () => {
  const members = zoned('a1', 'a2', 'b1', 'b2', 'c1', 'c2');
  const asked = request(standing(members, { c2: 'leaves' }), settled(members, 12));
  const plan = planMoves(asked);
  expect(new Set(plan.moves.map(({ from, to }) => `${from} ${to}`))).toEqual(new Set(['c2 c1']));
  expect(loads(members, after(asked, plan))).toEqual([6, 6, 6, 6, 12, 0]);
});

test('a surplus replica that shares a zone is dropped, although other nodes have more load', () => {
  const held = partitions('a1 a2 b1 c1', 'b1 c1 a1', 'b1 c1 a2');
  const asked = request(zoned('a1', 'a2', 'b1', 'c1'), held, { balance: false });
  expect(planMoves(asked).moves).toEqual([{ partition: 1, from: 'a2', to: undefined, reason: 'repair' }]);
});

test('a zone outweighs a host', () => {
  const members = [
    node('n1', { labels: { zone: 'a', host: 'h1' }, standing: 'keeps' }),
    node('n2', { labels: { zone: 'a', host: 'h2' } }),
    node('n3', { labels: { zone: 'b', host: 'h1' } }),
  ];
  const asked = request(members, partitions('n1 n2'), { replicationFactor: 2 });
  expect(planMoves(asked).moves).toEqual([{ partition: 1, from: 'n2', to: 'n3', reason: 'balance' }]);
});

test('scarce capacity goes to the partition that gains most', () => {
  const members = [...zoned('a1', 'a2', 'a3', 'a4', 'a5', 'b1'), node('c1', { labels: { zone: 'c' }, weight: 0.25 })];
  const plan = planMoves(
    request(standing(members, { b1: 'keeps' }), partitions('a1 a2 a3 a4 b1', 'a1 a2 a3 a4 a5'), {
      replicationFactor: 5,
    }),
  );
  expect(plan.moves.filter(({ to }) => to === 'c1').map(({ partition }) => partition)).toEqual([2]);
});

test('most replicas that a zone’s new node receives are those that the ring proposes', () => {
  const members = zoned('a1', 'b1', 'c1', 'b2');
  const ring = buildRing(members, 64);
  const { moves } = planMoves(request(members, settled(members.slice(0, 3), 96)));
  const proposed = moves.filter(({ partition }) =>
    replicasFor(ring, textHash(`partition ${partition}`), 3).some(({ nodeId }) => nodeId === 'b2'),
  );
  expect(moves).toHaveLength(48);
  expect(proposed.length).toBeGreaterThan(0.8 * moves.length);
});

test('a node without labels shares none', () => {
  const members = [...zoned('a1', 'a2', 'a3'), ...nodes(2)];
  const asked = request(members, settled(zoned('a1', 'a2', 'a3'), 5));
  expect(shared(members, after(asked, planMoves(asked))).zones).toBeLessThanOrEqual(15 - 2 * 5);
});
