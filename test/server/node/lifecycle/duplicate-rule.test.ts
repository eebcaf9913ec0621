/** Each condition under which a cluster stops for another one. */
import { expect, test } from 'vitest';
import { datedClusterId } from '../../../../src/cluster/bootstrap/cluster-age.ts';
import { buildPartitionMap } from '../../../../src/cluster/map/partition-map.ts';
import type { NodeId } from '../../../../src/core/ports/ids.ts';
import {
  isDuplicateOf,
  type ClusterDescription,
  type DescribedNode,
  type OwnCluster,
} from '../../../../src/server/node/lifecycle/duplicate-rule.ts';

const undated = '0123456789abcdef'.repeat(2);
const idAt = (wallMs: number): string => datedClusterId(undated, wallMs);
const node = (name: string): DescribedNode => ({ nodeId: name as NodeId, peer: `${name}:1`, isExpected: true });
const [n1, n2, n3, n4] = [node('n1'), node('n2'), node('n3'), node('n4')];

const members = [n1, n2].map(({ nodeId, peer }) => ({ nodeId, peer, http: `http://${peer}` }));
const map = buildPartitionMap({ partitions: 1, replicationFactor: 1, nodes: members });
const own: OwnCluster = { nodeId: n1.nodeId, clusterId: idAt(2000), clusterName: 'dev', map };
const original: ClusterDescription = { clusterId: idAt(1000), clusterName: 'dev', nodes: [n1, n2, n3] };

test.each([idAt(1999), undated])('a cluster duplicates the older %s, which has outgrown it', (clusterId) => {
  expect(isDuplicateOf({ ...original, clusterId }, own)).toBe(true);
});

test.each<[string, Partial<ClusterDescription>]>([
  ['is younger', { clusterId: idAt(2001) }],
  ['is a clone of it', { clusterId: own.clusterId }],
  ['has another name', { clusterName: 'staging' }],
  ['has only the same nodes', { nodes: [n1, n2] }],
  ['does not know all its nodes', { nodes: [n1, n3, n4] }],
  ['has removed this node', { nodes: [{ ...n1, isExpected: false }, n2, n3] }],
  ['has this node at another address', { nodes: [{ ...n1, peer: 'elsewhere:1' }, n2, n3] }],
])('but not one that %s', (_, change) => {
  expect(isDuplicateOf({ ...original, ...change }, own)).toBe(false);
});

test('a cluster that was restored, or whose age is unknown, duplicates none', () => {
  const partitions = map.partitions.map((partition) => ({ ...partition, generation: 2 }));
  expect(isDuplicateOf(original, { ...own, map: { ...map, partitions } })).toBe(false);
  expect(isDuplicateOf({ ...original, clusterId: 'e'.repeat(32) }, { ...own, clusterId: undated })).toBe(false);
});

test.each([-5, 0.5, 1e15])('a clock that shows %d still gives an id of 32 digits', (wallMs) => {
  expect(idAt(wallMs)).toMatch(/^0123456789abcde[0-9a-f]{17}$/);
});
