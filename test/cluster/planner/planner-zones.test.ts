/** No zone keeps a majority of a partition if the nodes allow it. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { planMoves } from '../../../src/cluster/planner/planner.ts';
import type { PlanNode, PlanRequest } from '../../../src/cluster/planner/types.ts';
import { after, loads, node, partitions, request, settled, standing, zoned } from './planner-world.ts';

test.each([false, true])('a lost zone is rebuilt elsewhere, and repaired on its return (balance: %s)', (balance) => {
  const members = zoned('a1', 'a2', 'b1', 'b2', 'c1');
  const outage = request(standing(members, { c1: 'leaves' }), settled(members, 12), { balance });
  const rebuilt = after(outage, planMoves(outage));
  expect(loads(members, rebuilt)).toEqual([9, 9, 9, 9, 0]);
  expect(planMoves(request(standing(members, { c1: 'keeps' }), rebuilt, { balance })).moves).toEqual([]);
  const returned = request(members, rebuilt, { balance });
  const plan = planMoves(returned);
  expect(plan.moves.map(({ to, reason }) => `${to} ${reason}`)).toEqual(Array(12).fill('c1 repair'));
  expect(loads(members, after(returned, plan))).toEqual([6, 6, 6, 6, 12]);
});

test('if the third zone is on a full host, the replica on that host makes way', () => {
  const members = ['ag', 'ah', 'bi', 'bj', 'ci'].map((name) =>
    node(name, { labels: { zone: name.charAt(0), host: name.charAt(1) } }),
  );
  const asked = request(members, partitions('ag ah bi'), { perHostMax: 1, balance: false });
  expect(after(asked, planMoves(asked))[0]?.replicas).toEqual(['ag', 'bj', 'ci']);
});

const anyNode = fc.record({
  labels: fc.record(
    { zone: fc.constantFrom(...'aaabbccd'.split('')), host: fc.constantFrom('g', 'h', 'i', 'j') },
    { requiredKeys: [] },
  ),
  weight: fc.constantFrom(0.1, 1, 1, 2, 5),
  standing: fc.constantFrom<PlanNode['standing'][]>('takes', 'takes', 'takes', 'takes', 'takes', 'keeps', 'leaves'),
});

const anyRequest = fc.constantFrom(3, 5, 7).chain((replicationFactor) =>
  fc.array(anyNode, { minLength: replicationFactor, maxLength: replicationFactor + 4 }).chain((drawn) => {
    const members = drawn.map((more, i) => node(`n${i}`, more));
    const names = members.map(({ nodeId }) => nodeId);
    const complete = fc.subarray(names, { minLength: replicationFactor, maxLength: replicationFactor });
    const placement = fc.array(fc.oneof(complete, fc.subarray(names)), { minLength: 1, maxLength: 6 });
    return fc.tuple(placement, fc.boolean(), fc.boolean()).map(([held, balance, limitsHosts]) =>
      request(members, partitions(...held.map((replicas) => replicas.join(' '))), {
        replicationFactor,
        balance,
        virtualNodes: 2,
        ...(limitsHosts && { perHostMax: (replicationFactor - 1) / 2 }),
      }),
    );
  }),
);

function mostWithOne(label: string, holders: readonly PlanNode[]): number {
  const values = holders.flatMap(({ labels }) => labels[label] ?? []);
  return Math.max(0, ...values.map((value) => values.filter((other) => other === value).length));
}

/** Tries every way to complete `chosen` from `rest`. */
function canBeSafe(asked: PlanRequest, chosen: readonly PlanNode[], rest: readonly PlanNode[]): boolean {
  if (2 * mostWithOne('zone', chosen) > asked.replicationFactor) return false;
  if (mostWithOne('host', chosen) > (asked.perHostMax ?? Infinity)) return false;
  if (chosen.length >= asked.replicationFactor) return chosen.length === asked.replicationFactor;
  return rest.some((next, i) => canBeSafe(asked, [...chosen, next], rest.slice(i + 1)));
}

const runs = { numRuns: 500, seed: 1 };

test('one plan ends every majority that an exhaustive search can end, and the next repairs none of them again', async () => {
  await fc.assert(
    fc.property(anyRequest, (asked) => {
      const made = after(asked, planMoves(asked));
      const repairs = planMoves({ ...asked, partitions: made, balance: false }).moves;
      const takers = asked.nodes.filter((member) => member.standing === 'takes');
      for (const { id, replicas } of made) {
        const holders = asked.nodes.filter(({ nodeId }) => replicas.includes(nodeId));
        const fixed = holders.filter((member) => member.standing === 'keeps');
        if (!canBeSafe(asked, fixed, takers)) continue;
        expect(canBeSafe(asked, holders, []), `partition ${id} on ${replicas.join()}`).toBe(true);
        expect(repairs.filter(({ partition }) => partition === id)).toEqual([]);
      }
    }),
    runs,
  );
});

test('a repair moves only the replicas above a minority, and none if a majority would remain', async () => {
  await fc.assert(
    fc.property(anyRequest, ({ nodes, partitions: held, replicationFactor }) => {
      const members = nodes.map((member) => ({ ...member, standing: 'takes' as const }));
      const complete = held.filter(({ replicas }) => replicas.length === replicationFactor);
      const asked = request(members, complete, { replicationFactor, balance: false, virtualNodes: 2 });
      const { moves } = planMoves(asked);
      const isPossible = canBeSafe(asked, [], members);
      for (const { id, replicas } of complete) {
        const holders = members.filter(({ nodeId }) => replicas.includes(nodeId));
        const surplus = Math.max(0, mostWithOne('zone', holders) - (replicationFactor - 1) / 2);
        const reasons = moves.filter(({ partition }) => partition === id).map(({ reason }) => reason);
        expect(reasons).toEqual(Array(isPossible ? surplus : 0).fill('repair'));
      }
    }),
    runs,
  );
});
