/** Properties of every plan, on random clusters that can be replayed. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { planMoves } from '../../../src/cluster/planner/planner.ts';
import type { PlanNode, PlanPartition, PlanRequest } from '../../../src/cluster/planner/types.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import { after, loads, node, nodes, request, settled, sharing, spread, standing, worse } from './planner-world.ts';

const runs = { numRuns: 300 };

const anyLabels = fc.oneof(
  fc.constant({}),
  fc.record({ zone: fc.constantFrom('a', 'b', 'c') }),
  fc.record({ zone: fc.constantFrom('a', 'b', 'c'), host: fc.constantFrom('g', 'h', 'i', 'j') }),
);

/** Nodes n1, n2, … of any standing. `gone` appears only in partitions. */
function anyNodes(labels: fc.Arbitrary<Readonly<Record<string, string>>>): fc.Arbitrary<readonly PlanNode[]> {
  const any = fc.record({
    labels,
    weight: fc.constantFrom(0.3, 1, 1, 1, 2, 5),
    standing: fc.constantFrom<PlanNode['standing'][]>('takes', 'takes', 'takes', 'keeps', 'leaves'),
  });
  return fc.array(any, { maxLength: 9, size: 'max' }).map((drawn) => drawn.map((more, i) => node(`n${i + 1}`, more)));
}

function anyPartitions(members: readonly PlanNode[], replicas = { maxLength: 5 }): fc.Arbitrary<PlanPartition[]> {
  const names = [...members.map(({ nodeId }) => nodeId), 'gone' as NodeId];
  return fc
    .array(fc.subarray(names, { maxLength: Math.min(replicas.maxLength, names.length) }), {
      maxLength: 20,
      size: 'max',
    })
    .map((drawn) => drawn.map((held, i) => ({ id: i as PartitionId, replicas: held, bytes: i })));
}

/** An arbitrary cluster, however unbalanced. */
const anyRequest: fc.Arbitrary<PlanRequest> = anyNodes(anyLabels).chain((members) =>
  fc.record({
    nodes: fc.constant(members),
    partitions: anyPartitions(members),
    replicationFactor: fc.integer({ min: 1, max: 4 }),
    virtualNodes: fc.constant(16),
    balance: fc.boolean(),
  }),
);

function staying({ nodes: members }: PlanRequest, { replicas }: PlanPartition): readonly PlanNode[] {
  return members.filter((member) => member.standing !== 'leaves' && replicas.includes(member.nodeId));
}

/** The partitions that the loss of a zone no longer stops. With 3 or 4 replicas, they now share no zone. */
function spreadOverZones(asked: PlanRequest, made: readonly PlanPartition[]): readonly PartitionId[] {
  if (asked.replicationFactor < 3) return [];
  const sharesZone = (partition: PlanPartition): boolean => sharing(staying(asked, partition), partition).zones > 0;
  return made
    .filter((now, i) => sharesZone(asked.partitions[i] as PlanPartition) && !sharesZone(now))
    .map(({ id }) => id);
}

test('every move is valid, only `takes` nodes receive replicas, and `keeps` nodes lose only a surplus', async () => {
  await fc.assert(
    fc.property(anyRequest, (asked) => {
      const plan = planMoves(asked);
      const repaired = spreadOverZones(asked, after(asked, plan));
      const of = (kind: PlanNode['standing']): readonly NodeId[] =>
        asked.nodes.filter((member) => member.standing === kind).map(({ nodeId }) => nodeId);
      for (const { partition, from, to, reason } of plan.moves) {
        if (to !== undefined) expect(of('takes')).toContain(to);
        const keeps = from !== undefined && of('keeps').includes(from);
        const old = asked.partitions.find(({ id }) => id === partition) as PlanPartition;
        if (keeps) expect(staying(asked, old).length).toBeGreaterThan(asked.replicationFactor);
        const leaves = from !== undefined && !keeps && !of('takes').includes(from);
        const isRepair = from === undefined || to === undefined || repaired.includes(partition);
        expect(reason).toBe(leaves ? 'drain' : isRepair ? 'repair' : 'balance');
      }
      if (!asked.balance) expect(plan.moves.filter(({ reason }) => reason === 'balance')).toEqual([]);
    }),
    runs,
  );
});

test('each partition reaches the replication factor, or gets all possible replicas and a reported problem', async () => {
  await fc.assert(
    fc.property(anyRequest, (asked) => {
      const plan = planMoves(asked);
      const rf = asked.replicationFactor;
      let lacking = false;
      for (const [i, made] of after(asked, plan).entries()) {
        const old = asked.partitions[i] as PlanPartition;
        const kept = staying(asked, old).filter((member) => member.standing === 'keeps').length;
        const takers = asked.nodes.filter((member) => member.standing === 'takes').length;
        const stay = staying(asked, made).length;
        expect(stay).toBe(Math.min(rf, kept + takers));
        // A leaving replica stays exactly when no node can take it.
        const leaving = old.replicas.length - staying(asked, old).length;
        expect(made.replicas.length - stay).toBe(Math.min(leaving, Math.max(0, rf - stay)));
        lacking ||= stay < rf;
      }
      expect(plan.problems.length > 0).toBe(lacking);
    }),
    runs,
  );
});

test('a second plan finds nothing left to do', async () => {
  await fc.assert(
    fc.property(anyRequest, (asked) => {
      const plan = planMoves(asked);
      const next = planMoves({ ...asked, partitions: after(asked, plan) });
      expect({ moves: next.moves, fraction: next.fraction, problems: next.problems }).toEqual({
        moves: [],
        fraction: 0,
        problems: plan.problems,
      });
    }),
    { ...runs, numRuns: 1000 },
  );
});

test('the order of nodes, partitions and replicas does not matter', async () => {
  const turned = <T>(list: readonly T[]): fc.Arbitrary<T[]> =>
    fc.shuffledSubarray([...list], { minLength: list.length, maxLength: list.length });
  const both = anyRequest.chain((asked) =>
    fc.tuple(
      fc.constant(asked),
      turned(asked.nodes),
      turned(asked.partitions.map((partition) => ({ ...partition, replicas: partition.replicas.toReversed() }))),
    ),
  );
  await fc.assert(
    fc.property(both, ([asked, otherNodes, otherPartitions]) => {
      expect(planMoves({ ...asked, nodes: otherNodes, partitions: otherPartitions })).toEqual(planMoves(asked));
    }),
    runs,
  );
});

test('no plan moves less than its lower bound', async () => {
  await fc.assert(
    fc.property(anyRequest, (asked) => {
      const { fraction, ideal } = planMoves(asked);
      expect(fraction).toBeGreaterThanOrEqual(ideal);
    }),
    runs,
  );
});

test('rebalancing moves never make a partition share more zones, then hosts', async () => {
  const even = anyNodes(anyLabels).chain((members) =>
    fc.tuple(fc.constant(members.map((member) => ({ ...member, standing: 'takes' as const }))), anyPartitions(members)),
  );
  await fc.assert(
    fc.property(even, fc.integer({ min: 1, max: 4 }), ([members, drawn], replicationFactor) => {
      const held = drawn
        .map((p) => ({ ...p, replicas: p.replicas.filter((nodeId) => nodeId !== 'gone') }))
        .filter(({ replicas }) => replicas.length === replicationFactor);
      const asked = request(members, held, { replicationFactor });
      const plan = planMoves(asked);
      const repaired = spreadOverZones(asked, after(asked, plan));
      expect(
        plan.moves.filter(({ partition, reason }) => reason !== 'balance' && !repaired.includes(partition)),
      ).toEqual([]);
      expect(worse(members, held, after(asked, plan))).toEqual([]);
    }),
    runs,
  );
});

/** Each node's quota, by water-filling: a common level times its weight, up to one replica of each partition. */
function quotas(members: readonly PlanNode[], count: number, replicationFactor: number): readonly number[] {
  const at = (level: number): readonly number[] => members.map(({ weight }) => Math.min(count, level * weight));
  let [low, high] = [0, (count * members.length) / Math.min(...members.map(({ weight }) => weight))];
  for (let i = 0; i < 200; i++) {
    const middle = (low + high) / 2;
    const shared = at(middle).reduce((sum, quota) => sum + quota, 0);
    if (shared < count * replicationFactor) low = middle;
    else high = middle;
  }
  return at(high);
}

test('without labels every load ends less than one from its quota, from whatever placement, with whatever weights', async () => {
  const weighted = anyNodes(fc.constant({})).chain((members) =>
    fc.tuple(fc.constant(members.map((member) => ({ ...member, standing: 'takes' as const }))), anyPartitions(members)),
  );
  await fc.assert(
    fc.property(weighted, fc.integer({ min: 1, max: 4 }), ([members, held], replicationFactor) => {
      fc.pre(members.length >= replicationFactor);
      const asked = request(members, held, { replicationFactor });
      const made = loads(members, after(asked, planMoves(asked)));
      for (const [i, quota] of quotas(members, held.length, replicationFactor).entries()) {
        expect(Math.abs((made[i] as number) - quota)).toBeLessThan(1 + 1e-6);
      }
    }),
    { ...runs, numRuns: 1000 },
  );
});

test('nodes that join or leave a settled cluster move no more than they must, and nothing is exchanged', async () => {
  const change = fc.record({
    count: fc.integer({ min: 3, max: 12 }),
    joining: fc.integer({ min: 0, max: 3 }),
    leaving: fc.boolean(),
    partitions: fc.integer({ min: 1, max: 60 }),
  });
  await fc.assert(
    fc.property(change, ({ count, joining, leaving, partitions }) => {
      const held = settled(nodes(count), partitions);
      const members = standing(nodes(count + joining), leaving ? { n1: 'leaves' } : {});
      const asked = request(members, held);
      const plan = planMoves(asked);
      expect(plan.fraction).toBe(plan.ideal);
      if (plan.problems.length === 0) {
        const taking = members.filter((member) => member.standing === 'takes');
        expect(spread(loads(taking, after(asked, plan)))).toBeLessThanOrEqual(1);
      }
      const directions = new Set(plan.moves.map(({ from, to }) => `${from} ${to}`));
      for (const { from, to } of plan.moves) expect(directions).not.toContain(`${to} ${from}`);
    }),
    runs,
  );
});

test('lowering the replication factor leaves loads balanced without moving a replica', async () => {
  const lowered = fc.record({
    count: fc.integer({ min: 5, max: 12 }),
    partitions: fc.integer({ min: 1, max: 60 }),
    balance: fc.boolean(),
  });
  await fc.assert(
    fc.property(lowered, ({ count, partitions, balance }) => {
      const asked = request(nodes(count), settled(nodes(count), partitions, 5), { balance });
      const plan = planMoves(asked);
      expect(plan.moves.filter(({ to }) => to !== undefined)).toEqual([]);
      expect(plan.moves).toHaveLength(2 * partitions);
      expect(spread(loads(asked.nodes, after(asked, plan)))).toBeLessThanOrEqual(1);
    }),
    runs,
  );
});
