import { describe, expect, test } from 'vitest';
import { LiveMap } from '../../../src/cluster/map/live-map.ts';
import { buildPartitionMap } from '../../../src/cluster/map/partition-map.ts';
import type { SplitPhase, SplitRecord } from '../../../src/cluster/map/split-records.ts';
import type { Cluster } from '../../../src/cluster/controller/moves/placements.ts';
import { countForNodes, planSplits, widestPartitions } from '../../../src/cluster/controller/splits/split-plan.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';

function cluster({ partitions = 1, nodes = 3, replicationFactor = 3, down = '', bytes = [] as readonly number[] }) {
  const names = Array.from({ length: nodes }, (_, at) => `n${at + 1}`);
  const members = names.map((nodeId) => ({ nodeId, http: `http://${nodeId}:1`, peer: `${nodeId}:2` }));
  const map = new LiveMap(buildPartitionMap({ partitions, replicationFactor, nodes: members }));
  const split = (parent: number, phase: SplitPhase): void => {
    const { from, to, replicas, preferredLeader } = map.partition(parent as PartitionId)!;
    const child = partitions + map.splits.length + 1;
    const half = { from: from + Math.ceil((to - from + 1) / 2), to };
    const record = {
      child,
      parent,
      ...half,
      incarnation: 1,
      replicas,
      preferredLeader,
      phase,
      sinceMs: 0,
    } as SplitRecord;
    map.merge({ nodes: [], partitions: [], splits: [{ record, revision: child }] });
  };
  const parts = {
    map,
    replicationFactor,
    isUp: (id: string) => id !== down,
    bytesOf: (id: number) => bytes[id - 1] ?? 0,
  };
  return { ...(parts as unknown as Cluster), map, split };
}

const ids = (partitions: readonly { id: number }[]): number[] => partitions.map(({ id }) => id);

describe('a plan', () => {
  test('splits the widest range first, and halves the sizes', () => {
    expect(planSplits(cluster({ bytes: [800] }), 5).map(Object.values)).toEqual([
      [1, 2, 400],
      [1, 3, 200],
      [2, 4, 200],
      [1, 5, 100],
    ]);
  });

  test('treats the unequal ranges of a bootstrap as equal', () => {
    const twelve = cluster({ partitions: 12 });
    expect(planSplits(twelve, 24).map(({ partition }) => partition)).toEqual(ids(twelve.map.partitions));
    expect(widestPartitions(twelve)).toHaveLength(12);
  });

  test('counts a split in flight as done', () => {
    const two = cluster({ partitions: 2 });
    two.split(1, 'copy');
    expect([planSplits(two, 3), ids(widestPartitions(two))]).toEqual([[], [2]]);
    expect(planSplits(two, 4)).toMatchObject([{ partition: 2, child: 4 }]);
  });

  test('for the most partitions has them all', () => {
    expect(planSplits(cluster({}), 4096)).toHaveLength(4095);
  });
});

test.each([
  [{ nodes: 1, replicationFactor: 1 }, 1],
  [{ nodes: 3, replicationFactor: 1 }, 1],
  [{ nodes: 3 }, 1],
  [{ nodes: 4 }, 16],
  [{ nodes: 4, down: 'n2' }, 1],
  [{ nodes: 5, replicationFactor: 5 }, 1],
  [{ nodes: 6, replicationFactor: 5 }, 24],
])('auto wants for %j this many partitions: %i', (shape, count) => {
  expect(countForNodes(cluster(shape))).toBe(count);
});
