/** Deriving the required moves from the map, the moves in flight and node reachability. */
import { describe, expect, test } from 'vitest';
import { LiveMap } from '../../../src/cluster/map/live-map.ts';
import {
  allPartitions,
  placementOf,
  planFor,
  refusalToRemove,
  placementWithout,
  summaryOf,
  targetsOf,
  type Cluster,
  type PlanOptions,
  type PlacementTarget,
} from '../../../src/cluster/controller/moves/placements.ts';
import type { NodeStanding } from '../../../src/cluster/map/records.ts';
import { buildPartitionMap } from '../../../src/cluster/map/partition-map.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import { bootstrap } from '../bootstrap/initial-members.ts';
import { viewOf } from './move-world.ts';
import { id, moveRecord, names, nodeRecord, ofNodes, ofPartitions, partitionRecord } from '../metadata/samples.ts';

interface Parts {
  /** By node id. Default: up. */
  readonly standings?: Readonly<Record<string, NodeStanding>>;
  readonly down?: readonly string[];
  readonly low?: readonly string[];
  readonly lost?: readonly string[];
  readonly moves?: Readonly<Record<number, readonly string[]>>;
}

/** Nodes n1 to n5; the metadata group and partitions 1 to 3 are on the nodes that are named, or on n1, n2 and n3. */
function cluster(
  placements: Readonly<Record<number, readonly string[]>>,
  { standings = {}, down = [], low = [], lost = [], moves = {} }: Parts = {},
): Cluster {
  const map = new LiveMap(buildPartitionMap({ ...bootstrap(5), partitions: 3 }));
  for (const partition of [0, 1, 2, 3]) {
    map.merge(ofPartitions([partitionRecord(partition, 2, placements[partition] ?? ['n1', 'n2', 'n3']), 5]));
  }
  for (const [name, standing] of Object.entries(standings)) map.merge(ofNodes([nodeRecord(name, { standing }), 6]));
  return {
    map,
    moves: new Map(
      Object.entries(moves).map(([partition, target]) => [
        Number(partition) as PartitionId,
        { record: moveRecord(Number(partition), target) },
      ]),
    ),
    isUp: (nodeId) => !down.includes(nodeId) && !lost.includes(nodeId),
    isLow: (nodeId) => low.includes(nodeId),
    isLost: (nodeId) => lost.includes(nodeId),
    replicationFactor: 3,
    virtualNodes: 16,
    bytesOf: (partition) => partition * 100,
  };
}

function targets(of: Cluster, options: Partial<PlanOptions> = {}): readonly PlacementTarget[] {
  return targetsOf(of, planFor(of, { balance: false, ...options }));
}

/** Which nodes each partition is on once the plan is carried out. */
function outcome(of: Cluster, options: Partial<PlanOptions> = {}): string[][] {
  const changed = new Map(targets(of, options).map(({ partition, target }) => [partition, target]));
  return allPartitions(of).map((partition) => [...(changed.get(partition) ?? placementOf(of, partition))].toSorted());
}

function name(nodeId: string): NodeId {
  return nodeId as NodeId;
}

const asBefore = [0, 1, 2, 3].map(() => ['n1', 'n2', 'n3']);

describe('the placement of a partition', () => {
  test('is that of the map or of its move, also for the metadata group', () => {
    const moving = cluster({ 2: ['n2', 'n3', 'n4'] }, { moves: { 1: ['n1', 'n4', 'n5'], 0: ['n5'] } });
    expect(allPartitions(moving)).toEqual([0, 1, 2, 3]);
    expect(allPartitions(moving).map((partition) => placementOf(moving, partition))).toEqual([
      ['n5'],
      ['n1', 'n4', 'n5'],
      ['n2', 'n3', 'n4'],
      ['n1', 'n2', 'n3'],
    ]);
    expect(placementOf(moving, id(9))).toEqual([]);
  });
});

describe('planned moves', () => {
  test('there are none if the placement is correct', () => {
    expect(targets(cluster({}))).toEqual([]);
  });

  test('each replica of a draining node moves elsewhere', () => {
    const draining = cluster({ 3: ['n2', 'n4', 'n5'] }, { standings: { n1: 'draining' } });
    const found = targets(draining);
    expect(found.map(({ partition, reason }) => [partition, reason])).toEqual([
      [0, 'drain'],
      [1, 'drain'],
      [2, 'drain'],
    ]);
    for (const { target } of found) {
      expect(target.slice(0, 2)).toEqual(['n2', 'n3']);
      expect(['n4', 'n5']).toContain(target[2]);
    }
  });

  test('a repair stays required beside a move for balance in its partition', () => {
    const moves = [
      { partition: 1, from: 'n1', to: 'n4', reason: 'balance' },
      { partition: 1, from: undefined, to: 'n5', reason: 'repair' },
    ];
    expect(targetsOf(cluster({}), { moves } as never)).toMatchObject([{ reason: 'repair' }]);
  });

  test('a node that is avoided receives nothing, and keeps its replicas', () => {
    expect(targets(cluster({}), { balance: false, avoided: ['n1' as NodeId] })).toEqual([]);
    const replaced = targets(cluster({}, { lost: ['n1'] }), { balance: false, avoided: ['n4' as NodeId] });
    expect(replaced.map(({ target }) => target.join())).toEqual(Array(4).fill('n2,n3,n5'));
  });

  test('a lost node is replaced; one that is only down is waited for, and given nothing', () => {
    expect(targets(cluster({}, { down: ['n1'] }))).toEqual([]);
    const replaced = targets(cluster({}, { lost: ['n1'], down: ['n4'] }));
    expect(replaced.map(({ target, reason }) => [...target, reason].join())).toEqual(Array(4).fill('n2,n3,n5,replace'));
  });

  test('a joining node receives nothing, and a removed one holds nothing', () => {
    const few = cluster({ 1: ['n1', 'n2'] }, { standings: { n4: 'joining', n5: 'removed' }, down: ['n3'] });
    expect(targets(few)).toEqual([]);
    const removed = cluster({ 1: ['n1', 'n2', 'n5'] }, { standings: { n4: 'joining', n5: 'removed' } });
    expect(outcome(removed)).toEqual(asBefore);
  });

  test('a partition that lacks a replica gets it back', () => {
    expect(targets(cluster({ 2: ['n1', 'n4'] }, { down: ['n2', 'n3'] }))).toEqual([
      { partition: 2, target: ['n1', 'n4', 'n5'], reason: 'repair' },
    ]);
  });

  test('a move in flight counts as its target', () => {
    const draining = { standings: { n1: 'draining' } } as const;
    const all = Object.fromEntries([0, 1, 2, 3].map((partition) => [partition, ['n2', 'n3', 'n4']]));
    expect(targets(cluster({}, { ...draining, moves: all }))).toEqual([]);
    const { 3: _, ...some } = all;
    expect(targets(cluster({}, { ...draining, moves: some })).map(({ partition }) => partition)).toEqual([3]);
  });

  test('a move to a lost node is redirected', () => {
    const stuck = cluster({}, { moves: { 1: ['n1', 'n2', 'n4'] }, lost: ['n4'] });
    expect(targets(stuck)).toMatchObject([{ partition: 1, reason: 'replace' }]);
    expect(targets(stuck)[0]?.target).not.toContain('n4');
  });

  test('replicas are rebalanced only on request', () => {
    const uneven = cluster({});
    expect(outcome(uneven)).toEqual(asBefore);
    const loads = new Map<string, number>();
    for (const nodeId of outcome(uneven, { balance: true }).flat()) loads.set(nodeId, (loads.get(nodeId) ?? 0) + 1);
    expect([...loads.values()].toSorted()).toEqual([2, 2, 2, 3, 3]);
    expect(targets(uneven, { balance: true }).every(({ reason }) => reason === 'balance')).toBe(true);
  });

  test('can assume that a node is draining', () => {
    for (const placement of outcome(cluster({}), { leaving: name('n1') })) expect(placement).not.toContain('n1');
  });

  test('can assume that a node has joined or rejoined', () => {
    const { nodeId, http, peer, labels, weight } = nodeRecord('n6');
    const coming = { nodeId, http, peer, labels, weight, standing: 'up' as const };
    expect(outcome(cluster({}), { balance: true, joining: coming }).flat()).toContain('n6');
    const back = { ...coming, nodeId: name('n5') };
    const gone = cluster({}, { standings: { n5: 'removed' }, down: ['n5'] });
    expect(outcome(gone, { balance: true }).flat()).not.toContain('n5');
    expect(outcome(gone, { balance: true, joining: back }).flat(), 'though nobody reaches it yet').toContain('n5');
  });
});

describe('a plan summary', () => {
  test('lists the replicas and bytes that move, and the risks', () => {
    const draining = cluster({ 3: ['n2', 'n4', 'n5'] }, { standings: { n1: 'draining' }, down: ['n5'] });
    expect(summaryOf(draining, planFor(draining, { balance: false }))).toEqual({
      moves: [0, 1, 2].map((partition) => ({ partition, from: 'n1', to: 'n4', bytes: 100 * partition })),
      replicas: 3,
      bytes: 300,
      fraction: 0.25,
      ideal: 0.25,
      risks: ["n5 can't be reached: partitions with a replica there tolerate fewer node failures in the meantime"],
    });
  });

  test('does not count a dropped replica as moved', () => {
    const many = cluster({ 1: ['n1', 'n2', 'n3', 'n4'] });
    const plan = planFor(many, { balance: false });
    expect(plan.moves).toHaveLength(1);
    expect(summaryOf(many, plan)).toMatchObject({ replicas: 0, bytes: 0, risks: [] });
  });

  test('lists unplaceable replicas among the risks, but not removed nodes', () => {
    const standings = { n1: 'draining', n4: 'removed', n5: 'removed' } as const;
    const few = cluster({}, { standings, down: ['n4'] });
    const { moves, risks } = summaryOf(few, planFor(few, { balance: false }));
    expect(moves).toEqual([]);
    expect(risks.length).toBeGreaterThan(0);
    expect(risks.join()).not.toContain("n4 can't be reached");
  });
});

describe('removing a node', () => {
  function refusal(of: Cluster, nodeId = 'n1'): string | undefined {
    return refusalToRemove(of, name(nodeId));
  }

  test('is allowed if enough nodes remain and every partition has a majority', () => {
    expect(refusal(cluster({}))).toBeUndefined();
    expect(refusal(cluster({}, { down: ['n1'] }))).toBeUndefined();
    expect(refusal(cluster({}, { lost: ['n1'] })), 'a lost one, too').toBeUndefined();
  });

  test.each([
    [{ n4: 'removed', n5: 'removed' }, []],
    [{ n4: 'draining', n5: 'joining' }, []],
    [{ n5: 'draining' }, ['n4']],
  ] as const)('is refused if too few remain: %j, lost %j', (standings, lost) => {
    expect(refusal(cluster({}, { standings, lost }))).toBe(
      '2 nodes would be left, but the replication factor is 3: add a node first',
    );
  });

  test('is refused while a partition or the metadata group has no majority', () => {
    const detail = 'has no majority now (1 of 3 nodes are up): bring its nodes back first';
    expect(refusal(cluster({ 2: ['n1', 'n2', 'n4'] }, { down: ['n2', 'n4'] }))).toBe(`partition 2 ${detail}`);
    expect(refusal(cluster({ 0: ['n1', 'n2', 'n4'] }, { down: ['n2', 'n4'] }))).toBe(`the metadata group ${detail}`);
    const four = cluster({ 2: ['n1', 'n2', 'n4', 'n5'] }, { down: ['n4', 'n5'] });
    expect(refusal(four)).toBe('partition 2 has no majority now (2 of 4 nodes are up): bring its nodes back first');
  });

  test('counts a moving partition at its target', () => {
    const moving = { down: ['n4', 'n5'], moves: { 2: ['n1', 'n4', 'n5'] } };
    expect(refusal(cluster({}, moving))).toMatch('partition 2 has no majority now');
  });
});

describe('a target without a wiped node', () => {
  const { configuration } = viewOf({ voters: { 1: 'n1', 2: 'n2', 3: 'n3' }, learners: { 4: 'n4' } });

  test('is one smaller if no move is in flight', () => {
    expect(placementWithout('n3' as NodeId, names('n1', 'n2', 'n3'))).toEqual(['n1', 'n2']);
  });

  test('keeps the voter that the node was to replace', () => {
    expect(placementWithout('n4' as NodeId, names('n1', 'n2', 'n4'), configuration)).toEqual(['n1', 'n2', 'n3']);
  });

  test('keeps neither a voter that another node replaces, nor the node itself', () => {
    expect(placementWithout('n4' as NodeId, names('n1', 'n4', 'n5'), configuration)).toEqual(['n1', 'n5', 'n2']);
    expect(placementWithout('n3' as NodeId, names('n1', 'n2', 'n3'), configuration)).toEqual(['n1', 'n2']);
  });
});
