/** Teams give a node few peers, at no cost in balance or separation. The first partition stands for the metadata group. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { planMoves } from '../../../src/cluster/planner/planner.ts';
import type { PlanNode, PlanPartition } from '../../../src/cluster/planner/types.ts';
import { planLeaderTransfers } from '../../../src/cluster/planner/leaders.ts';
import { quotasOf } from '../../../src/cluster/planner/quotas.ts';
import {
  after,
  loads,
  mostPeers,
  node,
  nodes,
  request,
  settled,
  sharing,
  spread,
  standing,
  unplaced,
} from './planner-world.ts';

type Placement = readonly PlanPartition[];

function regroup(members: readonly PlanNode[], held: Placement) {
  const asked = request(members, held, { teams: true });
  const plan = planMoves(asked);
  return { ...plan, held: after(asked, plan) };
}

function leaderSpread(members: readonly PlanNode[], held: Placement): number {
  const partitions = held.slice(1).map((partition) => ({ ...partition, leader: undefined }));
  const names = members.map(({ nodeId }) => nodeId);
  const leaders = [...planLeaderTransfers({ partitions, mayLead: new Set(names) }).values()];
  return spread(names.map((name) => leaders.filter((leader) => leader === name).length));
}

describe.each([0, 2, 3, 4])('in %i zones', (zones) => {
  const cluster = (size: number) => nodes(size, (i) => (zones === 0 ? {} : { zone: `z${i % zones}` }));
  const peersMax = (size: number) => (size % 3 === 0 ? 2 : 4);

  test.each([6, 7, 8, 9, 10, 11, 12, 27, 28])('%i scattered nodes get few peers, and lead equally', (size) => {
    const { held } = regroup(cluster(size), settled(cluster(size), 4 * size + 1));
    expect(mostPeers(held)).toBeLessThanOrEqual(peersMax(size));
    expect(leaderSpread(cluster(size), held)).toBe(0);
  });

  test('each join keeps the teams, and moves about twice the new share at most', () => {
    let held = settled(cluster(3), 97);
    for (let size = 4; size <= 12; size++) {
      const joined = regroup(cluster(size), held);
      held = joined.held;
      expect(mostPeers(held), `${size} nodes`).toBeLessThanOrEqual(peersMax(size));
      expect(joined.fraction * size, `${size} nodes`).toBeLessThanOrEqual(2.2);
    }
  });

  test.each(['keeps', 'leaves'] as const)('nothing moves for teams while a node %s its replicas', (n2) => {
    const members = standing(cluster(9), { n2 });
    const held = settled(cluster(9), 37);
    expect(regroup(members, held).moves).toEqual(planMoves(request(members, held)).moves);
  });
});

const anyNode = fc.record({
  labels: fc.record(
    { zone: fc.constantFrom('a', 'a', 'b', 'c', 'd'), host: fc.constantFrom('g', 'h', 'i', 'j') },
    { requiredKeys: [] },
  ),
  weight: fc.constantFrom(0.3, 1, 1, 1, 2),
});

test('whatever the labels and weights, teams harm nothing, ignore input order, and are final', async () => {
  const anyCluster = fc.record({
    drawn: fc.array(anyNode, { minLength: 6, maxLength: 15 }),
    count: fc.integer({ min: 1, max: 40 }),
    factor: fc.constantFrom(3, 3, 5, 7),
    limitsHosts: fc.boolean(),
  });
  await fc.assert(
    fc.property(anyCluster, ({ drawn, count, factor, limitsHosts }) => {
      const members = drawn.map((more, i) => node(`n${i}`, more));
      const options = {
        replicationFactor: factor,
        virtualNodes: 4,
        ...(limitsHosts && { perHostMax: (factor - 1) / 2 }),
      };
      const empty = request(members, unplaced(count), options);
      const asked = { ...empty, partitions: after(empty, planMoves(empty)), teams: true };
      const plan = planMoves(asked);
      const made = after(asked, plan);
      // A broken limit for zones or hosts would be repaired here.
      expect(planMoves({ ...asked, partitions: made }).moves).toEqual([]);
      expect(planMoves({ ...asked, nodes: members.toReversed(), partitions: asked.partitions.toReversed() })).toEqual(
        plan,
      );

      const quotas = quotasOf({ weights: members.map(({ weight }) => weight), total: count * factor, each: count });
      const costs = (held: Placement) => [
        held.reduce((sum, one) => sum + sharing(members, one).zones, 0),
        held.reduce((sum, one) => sum + sharing(members, one).hosts, 0),
        loads(members, held).reduce((sum, load, i) => sum + (load - (quotas[i] ?? 0)) ** 2, 0),
        mostPeers(held),
      ];
      const before = costs(asked.partitions);
      const changes = costs(made).map((cost, i) => cost - (before[i] ?? 0));
      expect(changes.find((change) => Math.abs(change) > 1e-6) ?? 0).toBeLessThanOrEqual(0);
    }),
    { numRuns: 300 },
  );
});
