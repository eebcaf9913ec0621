/** The simulator's definition of a balanced cluster. */
import { expect, test } from 'vitest';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import {
  leaderImbalance,
  leadersApart,
  replicaImbalance,
  type GroupLayout,
} from '../../tools/simulator/checkers/balance-check.ts';

/** One letter per node, the leader first. The first group is the metadata group. */
function groups(...layouts: readonly string[]): GroupLayout[] {
  return layouts.map((hosts, id) => ({ id: id as PartitionId, leader: hosts.charAt(0), hosts: hosts.split('') }));
}

test('replicas must follow the weights', () => {
  const weights = (d: number): Map<string, number> => new Map(Object.entries({ d, a: 1, b: 1, c: 1 }));
  const even = groups('abc', 'abd', 'acd', 'bcd');
  expect(replicaImbalance(even, weights(1))).toBeUndefined();
  expect(replicaImbalance(even, weights(2))).toBe('d holds 3 replicas, but its share is 4.00');
  expect(replicaImbalance(groups('abc', 'abc'), weights(1))).toBe('d holds 0 replicas, but its share is 1.50');
});

test('leaders that are together must be on one node, except that of the metadata group', () => {
  expect(leadersApart(groups('cab', 'abc', 'acb'))).toBeUndefined();
  expect(leadersApart(groups('abc', 'abc', 'bac'))).toBe('the leaders are on a, b, not together');
});

test('leaders of data partitions must be spread over their replicas', () => {
  expect(leaderImbalance(groups('abc', 'abc', 'bac'))).toBeUndefined();
  expect(leaderImbalance(groups('cab', 'abc', 'abc', 'bac'))).toBe('a leads 2 partitions, but c leads 0');
});

test('zones excuse an imbalance only if they forbid every move that would reduce it', () => {
  const zones = new Map(Object.entries({ a: 'x', b: 'y', c: 'z', d: 'z' }));
  const weights = new Map([...zones.keys()].map((nodeId) => [nodeId, 1]));
  expect(replicaImbalance(groups('abc', 'abc', 'abd', 'abd'), weights, zones)).toBeUndefined();
  expect(replicaImbalance(groups('abc', 'abc', 'abc', 'abd'), weights, zones)).toMatch(/from c to d would improve/);
});
