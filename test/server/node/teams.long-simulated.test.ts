/** A new cluster forms teams without an operator. */
import { expect, test } from 'vitest';
import { mostPeers } from '../../cluster/planner/planner-world.ts';
import { startLarge } from './partitioning-world.ts';
import { SplitWorld } from './split-world.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';

test.each([36, 'auto'] as const)('each of nine nodes with %s partitions gets two peers', async (partitions) => {
  const shape = { nodes: 9, replicationFactor: 3 };
  const { nodes } = await (partitions === 'auto' ? startLarge(shape) : SplitWorld.start({ partitions, ...shape }));
  const groups = () =>
    Array.from({ length: 37 }, (_, id) => ({
      replicas: nodes.all.filter((node) => node.replica(id as PartitionId) !== undefined).map(({ nodeId }) => nodeId),
    }));
  const isInTeams = () =>
    groups().every(({ replicas }) => replicas.length === 3) &&
    new Set(groups().flatMap(({ replicas }) => replicas)).size === 9 &&
    mostPeers(groups()) === 2;
  for (let seconds = 0; seconds < 300 && !isInTeams(); seconds++) await nodes.run(1000);
  expect(isInTeams()).toBe(true);
});
