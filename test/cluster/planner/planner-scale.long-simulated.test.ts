/** With 100 nodes and 4,096 partitions, plans take bounded work and move at most a fifth more than the lower bound. */
import { expect, test } from 'vitest';
import { planMoves } from '../../../src/cluster/planner/planner.ts';
import type { Plan, PlanRequest } from '../../../src/cluster/planner/types.ts';
import { planLeaderTransfers } from '../../../src/cluster/planner/leaders.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { countSteps } from './planner-work.ts';
import {
  after,
  loads,
  mostPeers,
  nodes,
  request,
  settled,
  spread,
  standing,
  unplaced,
  worse,
} from './planner-world.ts';

/** About a second on a slow core. `npm run bench -- planner` measures the time. */
const stepsMax = 20_000_000;
const count = 4096;

function withinBudget<T>(work: () => T): T {
  const { result, steps } = countSteps(work);
  expect(steps, 'the steps are counted').toBeGreaterThan(count);
  expect(steps).toBeLessThan(stepsMax);
  return result;
}

function planWithinBudget(asked: PlanRequest): Plan {
  return withinBudget(() => planMoves(asked));
}

test.each([3, 9, 99])('adding a node to %d moves the ideal share, and leaves loads at most one apart', (size) => {
  const asked = request(nodes(size + 1), settled(nodes(size), count));
  const plan = planWithinBudget(asked);
  expect(plan.fraction).toBeLessThanOrEqual(1.2 * plan.ideal);
  expect(plan.fraction).toBeLessThanOrEqual(1.2 / (size + 1));
  expect(spread(loads(asked.nodes, after(asked, plan)))).toBeLessThanOrEqual(1);
});

test('from nothing to a hundred nodes, from three to nine, from nine to three, and one of a hundred drained', () => {
  planWithinBudget(request(nodes(100), unplaced(count)));
  const nine = request(nodes(9), settled(nodes(3), count));
  const grown = planWithinBudget(nine);
  expect(grown.fraction).toBeLessThanOrEqual(1.2 * grown.ideal);
  const leaving = { n4: 'leaves', n5: 'leaves', n6: 'leaves', n7: 'leaves', n8: 'leaves', n9: 'leaves' } as const;
  const shrunk = planWithinBudget(request(standing(nodes(9), leaving), after(nine, grown)));
  expect(shrunk.fraction).toBe(shrunk.ideal);
  const drained = planWithinBudget(request(standing(nodes(100), { n50: 'leaves' }), settled(nodes(100), count)));
  expect(drained.fraction).toBe(drained.ideal);
});

test.each([
  ['three even zones', (i: number) => ({ zone: `z${i % 3}`, host: `h${i >> 1}` })],
  ['uneven zones', (i: number) => ({ zone: 'aaaaabbbcc'[i % 10] ?? '' })],
  ['two zones of one node in a large third', (i: number) => ({ zone: i < 98 ? 'a' : i < 99 ? 'b' : 'c' })],
  ['one zone', (i: number) => ({ zone: 'a', host: `h${i >> 2}` })],
])('%s: joins and drains are planned within the budget, and share no more', (_, labels) => {
  const held = settled(nodes(99, labels), count);
  const joined = request(nodes(100, labels), held);
  const plan = planWithinBudget(joined);
  expect(worse(joined.nodes, held, after(joined, plan))).toEqual([]);
  expect(plan.fraction).toBeLessThanOrEqual(1.2 * plan.ideal);
  planWithinBudget(request(standing(nodes(100, labels), { n2: 'leaves' }), after(joined, plan)));
  planWithinBudget(request(nodes(149, labels), held));
});

test('99 nodes form teams within the budget, and one more moves at most twice its share', () => {
  const scattered = request(nodes(99), settled(nodes(99), count), { teams: true });
  const joined = request(nodes(100), after(scattered, planWithinBudget(scattered)), { teams: true });
  const plan = planWithinBudget(joined);
  expect([mostPeers(joined.partitions), mostPeers(after(joined, plan))]).toEqual([2, 3]);
  expect(plan.fraction).toBeLessThanOrEqual(2 / 100);
});

test('the leaders of 4,096 partitions are balanced within the budget from the worst case', () => {
  const members = nodes(100);
  const partitions = settled(members, count).map(({ id, replicas }) => ({
    id,
    replicas,
    leader: replicas.toSorted()[0],
  }));
  const mayLead = new Set(members.map(({ nodeId }) => nodeId));
  const changed = withinBudget(() => planLeaderTransfers({ partitions, mayLead }));
  const leads = new Map<NodeId, number>(members.map(({ nodeId }) => [nodeId, 0]));
  for (const { id, leader } of partitions) {
    const now = changed.get(id) ?? leader;
    if (now !== undefined) leads.set(now, (leads.get(now) ?? 0) + 1);
  }
  expect(spread([...leads.values()])).toBeLessThanOrEqual(1);
});
