/** Which new targets a move in flight may take. */
import { expect, test } from 'vitest';
import { Detours } from '../../../src/cluster/controller/moves/detours.ts';
import type { StalledMove } from '../../../src/cluster/controller/moves/move-tracker.ts';
import { mayRedirect, type Cluster, type PlacementTarget } from '../../../src/cluster/controller/moves/placements.ts';
import { LiveMap } from '../../../src/cluster/map/live-map.ts';
import { buildPartitionMap } from '../../../src/cluster/map/partition-map.ts';
import { bootstrap } from '../bootstrap/initial-members.ts';
import { moveRecord, ofPartitions, partitionRecord } from '../metadata/samples.ts';

/** Each letter is a node. */
test.each([
  ['a purge is not rebalanced', 'abe', 'purge', 'abc', 'balance', 'abd', false],
  ['the purge of an unlisted replica ends before a repair', 'ab', 'purge', 'ab', 'repair', 'abd', false],
  ['the purge of a listed replica ends before its node returns', 'abc', 'purge', 'ab', 'repair', 'abc', false],
  ['a purge ends before a copy is added to it', 'abc', 'purge', 'ab', 'repair', 'abd', false],
  ['the purge of a listed replica may change its destination', 'abc', 'purge', 'abe', 'repair', 'abd', true],
  ['another move may be rebalanced', 'abe', 'balance', 'abc', 'balance', 'abd', true],
])('%s', (_, ...[listed, moveReason, current, reason, target, isAllowed]) => {
  const cluster = {
    map: { partition: () => ({ replicas: Array.from(listed, (nodeId) => ({ nodeId })) }), nodes: [] },
    moves: new Map([[1, { record: { target: Array.from(current), reason: moveReason } }]]),
    isUp: () => true,
    isLow: () => false,
  };
  const redirect = { partition: 1, target: Array.from(target), reason };
  expect(mayRedirect(cluster as unknown as Cluster, redirect as unknown as PlacementTarget)).toBe(isAllowed);
});

test('a purge whose destination has failed goes on without it, and does not keep the purged node', () => {
  const map = new LiveMap(buildPartitionMap({ ...bootstrap(4), partitions: 1 }));
  map.merge(ofPartitions([partitionRecord(1, 2, ['n1', 'n2', 'n3']), 5]));
  const record = moveRecord(1, ['n1', 'n2', 'n4'], { reason: 'purge' });
  const nodes = { isUp: () => true, isLost: () => false, isLow: () => false };
  const moves = new Map([[record.partition, { record }]]);
  const cluster = { map, moves, ...nodes, replicationFactor: 3, virtualNodes: 8, bytesOf: () => 0 };
  const stalled = { record, blockReason: { destination: 'n4' }, idleMs: 60_000 } as unknown as StalledMove;
  const detour = new Detours({ monotonicMs: () => 0 }).next(cluster, [stalled], { fits: () => true });
  expect(detour).toEqual({ partition: 1, target: ['n1', 'n2'], reason: 'purge' });
});
