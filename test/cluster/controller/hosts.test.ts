/** Several nodes per host: no change of placement lets one host hold a majority of a partition. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { buildPartitionMap, type MapNode } from '../../../src/cluster/map/partition-map.ts';
import {
  allPartitions,
  hasCrowdedHost,
  placementOf,
  planFor,
  refusalToRemove,
  refusalToSetFactor,
  targetsOf,
  type Cluster,
} from '../../../src/cluster/controller/moves/placements.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import { moveRecord } from '../metadata/samples.ts';

interface Setup {
  /** `a1` runs on host `a`. */
  readonly nodes?: string;
  readonly labelled?: (nodeId: string) => boolean;
  /** Repeated over the partitions. Default: the bootstrap placement. */
  readonly placement?: readonly string[];
  readonly factor?: number;
  readonly down?: string;
  readonly lost?: string;
  readonly low?: string;
  readonly draining?: string;
  readonly joining?: string;
}

const nine = 'a1 a2 a3 b1 b2 b3 c1 c2 c3';

function cluster(setup: Setup): Cluster {
  const { nodes = nine, labelled = () => true, placement, factor = 3 } = setup;
  const { down = '', lost = '', low = '', draining = '', joining = '' } = setup;
  const members = nodes.split(' ').map((nodeId, i) => ({
    nodeId,
    peer: `${nodeId.charAt(0)}.test:${7100 + i}`,
    http: `http://${nodeId.charAt(0)}.test:${7000 + i}`,
    labels: labelled(nodeId) ? { host: `machine-${nodeId.charAt(0)}` } : {},
  }));
  const map = buildPartitionMap({ nodes: members, partitions: 12, replicationFactor: 3 });
  const standingOf = (nodeId: string): MapNode['standing'] =>
    draining.includes(nodeId) ? 'draining' : joining.includes(nodeId) ? 'joining' : 'up';
  const moves = allPartitions({ map }).flatMap((id): [PartitionId, { record: ReturnType<typeof moveRecord> }][] => {
    const target = placement?.[id % placement.length];
    return target === undefined ? [] : [[id, { record: moveRecord(id, target.split(' ')) }]];
  });
  return {
    map: {
      forming: [],
      metadata: map.metadata,
      partitions: map.partitions,
      partition: (id) => map.partition(id),
      nodes: map.nodes.map((node) => ({ ...node, standing: standingOf(node.nodeId) })),
    },
    moves: new Map(moves),
    isUp: (nodeId) => !down.includes(nodeId) && !lost.includes(nodeId),
    isLost: (nodeId) => lost.includes(nodeId),
    isLow: (nodeId) => low.includes(nodeId),
    replicationFactor: factor,
    virtualNodes: 16,
    bytesOf: () => 1,
  };
}

/** The nodes of each partition after one plan. */
function planned(of: Cluster, balance = false): string[] {
  const changed = new Map(targetsOf(of, planFor(of, { balance })).map(({ partition, target }) => [partition, target]));
  return allPartitions(of).map((id) => (changed.get(id) ?? placementOf(of, id)).toSorted().join(' '));
}

/** The distinct results, by host: `abc` is one replica on each. */
const hostsAfter = (setup: Setup, balance = false): string[] => [
  ...new Set(planned(cluster(setup), balance).map((nodes) => nodes.replaceAll(/[\d ]/g, ''))),
];

const hasMajority = (nodes: string): boolean =>
  ['a', 'b', 'c', 'd'].some((host) => 2 * (nodes.split(host).length - 1) > nodes.split(' ').length);

describe.each([false, true])('with balance %s', (balance) => {
  test.each<[string, Setup]>([
    ['a lost host', { lost: 'c1 c2 c3' }],
    ['a lost node whose neighbours are down', { lost: 'c1', down: 'c2 c3' }],
    ['a drain whose neighbours are down', { draining: 'c1', down: 'c2 c3' }],
    ['a drain while another host is lost', { draining: 'c1', lost: 'a1 a2 a3' }],
    ['a smaller factor while a node is down', { placement: ['a1 a2 b1 b2 c1'], down: 'c1' }],
    ['a smaller factor while a node is lost', { placement: ['a1 a2 b1 b2 c1'], lost: 'c1' }],
    ['a bootstrap without labels', { labelled: () => false }],
    ['a bootstrap with some labels', { labelled: (nodeId) => nodeId.endsWith('3') }],
    ['a third host with one small node', { nodes: 'a1 a2 a3 b1 b2 b3 c1', placement: ['a1 a2 b1', 'b1 b2 b3'] }],
  ])('%s leaves one replica on each host', (_, setup) => {
    expect(hostsAfter(setup, balance)).toEqual(['abc']);
  });

  test.each<[string, Setup, string]>([
    ['a larger factor is spread', { factor: 5, nodes: 'a1 a2 a3 a4 b1 b2 c1' }, 'aabbc'],
    ['a larger factor waits for a host', { placement: ['a1'], down: 'c1 c2 c3' }, 'ab'],
    ['a smaller factor waits for a lost host', { placement: ['a1 a2 b1 b2 c1'], lost: 'c1 c2 c3' }, 'aabbc'],
    ['a wiped node is awaited', { nodes: 'a1 a2 b1 b2 c1', placement: ['a1 b1'], joining: 'c1' }, 'ab'],
    ['a new host replaces a lost one', { nodes: `${nine} d1`, placement: ['a1 b1 c1'], lost: 'c1 c2 c3' }, 'abd'],
    ['two hosts still repair', { nodes: 'a1 a2 b1 b2', placement: ['a1 a2 b1'], lost: 'a2' }, 'abb'],
  ])('%s', (_, setup, hosts) => {
    expect(hostsAfter(setup, balance)).toEqual([hosts]);
  });
});

test('a bad placement needs repair until it is fixed', () => {
  const bad = cluster({ labelled: () => false });
  expect(hasCrowdedHost(bad)).toBe(true);
  expect(new Set(planFor(bad, { balance: false }).moves.map(({ reason }) => reason))).toEqual(new Set(['repair']));
  expect(hasCrowdedHost(cluster({ labelled: () => false, placement: planned(bad) }))).toBe(false);
  expect(hasCrowdedHost(cluster({ nodes: 'a1 a2 a3' }))).toBe(false);
});

test('the plan says why replicas stay on a lost host', () => {
  const { problems } = planFor(cluster({ lost: 'c1 c2 c3' }), { balance: false });
  expect(problems[0]).toMatch(/^cannot move partitions .* off c1: the hosts of all eligible nodes/);
});

test.each<[string, Setup, boolean]>([
  ['c1', {}, false],
  ['c1', { draining: 'c2 c3' }, true],
  ['c1', { lost: 'c1 c2 c3' }, true],
  ['c1', { lost: 'a1 a2 a3' }, false],
  ['c1', { nodes: `${nine} d1`, lost: 'c1 c2 c3' }, false],
  ['c1', { nodes: 'a1 a2 b1 c1', labelled: () => false }, true],
  ['b1', { nodes: 'a1 a2 a3 b1' }, false],
])('draining %s of %j is refused: %s', (nodeId, setup, isRefused) => {
  const refusal = refusalToRemove(cluster(setup), nodeId as NodeId);
  expect(refusal).toEqual(isRefused ? expect.stringMatching(/^one host would hold a majority/) : undefined);
});

test.each<[number, Setup, boolean]>([
  [5, {}, false],
  [1, {}, false],
  [5, { down: 'c1 c2 c3' }, true],
  [5, { nodes: 'a1 a2 a3 b1 c1' }, true],
  [5, { nodes: 'a1 a2 a3 a4 a5' }, false],
  [3, { factor: 5, placement: ['a1 a2 b1 b2 c1'], down: 'c1 c2 c3' }, true],
])('factor %i for %j is refused: %s', (factor, setup, isRefused) => {
  const refusal = refusalToSetFactor(cluster(setup), factor);
  expect(refusal).toEqual(isRefused ? expect.stringMatching(/^one host would hold a majority/) : undefined);
});

test('whatever fails, no plan gives a host a majority, and repeated plans converge', async () => {
  const names = `${nine} d1`.split(' ');
  const some = (from: string[], limits = {}) => fc.subarray(from, limits).map((drawn) => drawn.join(' '));
  const setups = fc.record({
    nodes: fc.constant(names.join(' ')),
    placement: fc.array(some(names, { minLength: 1, maxLength: 5 }), { minLength: 1, maxLength: 6 }),
    factor: fc.constantFrom(3, 5),
    down: some(names, { maxLength: 4 }),
    lost: some(names, { maxLength: 5 }),
    low: some(names, { maxLength: 2 }),
    draining: some(['a1', 'b2', 'c3', 'd1']),
  });
  await fc.assert(
    fc.property(setups, fc.boolean(), (setup, balance) => {
      const made = planned(cluster(setup), balance);
      for (const [id, nodes] of made.entries()) {
        const before = setup.placement[id % setup.placement.length] as string;
        if (hasMajority(nodes)) expect(hasMajority(before), `${before} became ${nodes}`).toBe(true);
      }
      const second = planned(cluster({ ...setup, placement: made }), balance);
      expect(planned(cluster({ ...setup, placement: second }), balance)).toEqual(second);
    }),
    { numRuns: 300 },
  );
});
