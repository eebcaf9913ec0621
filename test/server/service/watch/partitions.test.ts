/** The partitions that a watch follows, at its start and across a split. */
import { describe, expect, test } from 'vitest';
import type { PartitionMap } from '../../../../src/cluster/map/partition-map.ts';
import type { KvOutcome } from '../../../../src/cluster/routing/requests.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import { canResumeIn, startingPoints } from '../../../../src/server/service/watch/watched-partitions.ts';
import { Watcher, type WatchSink } from '../../../../src/server/service/watch/watcher.ts';
import { origin, p1, p2 } from '../scripted-ports.ts';

const at = (index: number) => ({ generation: 1, index, done: 0 });
/** Entry 11 of partition 1 has given the hashes from 100 on to partition 2. */
const child = { partition: p2, from: 100, to: 0xffff_ffff, index: 11, revision: 11, start: at(3) };
const lineage = { revisionBase: 0, children: [child] };
const [p3, p4] = [3, 4] as [PartitionId, PartitionId];

describe('at a node that does not know the child yet', () => {
  const root = { id: p1 };
  const map = { partitions: [root], partition: () => root, partitionOf: () => root } as unknown as PartitionMap;

  test.each([
    ['all keys', undefined, [p1, p2]],
    ['a key that has stayed', 99, [p1]],
    ['a key that has moved', 100, [p2]],
  ])('a watch of %s starts where its keys are', async (_, hash, expected) => {
    const ask = (partition: PartitionId): Promise<KvOutcome> =>
      Promise.resolve({ type: 'point', origin, point: at(20), ...(partition === p1 && { lineage }) });
    expect([...(await startingPoints([p1], hash, ask)).keys()]).toEqual(expected);
  });

  test.each([
    ['all keys', undefined, [p1]],
    ['one key', 100, []],
  ])('the cursor of a watch of %s may name the child, but not the metadata group', (_, hash, others) => {
    const naming = (partition: number) => new Map([...others, partition as PartitionId].map((id) => [id, at(5)]));
    expect(canResumeIn(map, naming(p2), hash)).toBe(true);
    expect(canResumeIn(map, naming(0), hash)).toBe(false);
  });
});

test("a watcher follows the child only after all of its parent's earlier changes, and from its start", () => {
  const target = { type: 'prefix', bytes: Buffer.alloc(0) } as const;
  const positions = new Map([[p1, at(10)]]);
  const watcher = new Watcher({ target, positions, cluster: 7, sink: {} as WatchSink, nowMs: 0 });
  watcher.followChildren(p1, lineage);
  expect([...watcher.partitions()]).toEqual([p1]);
  watcher.deliver(p1, { entries: [], through: at(11) });
  watcher.followChildren(p1, lineage);
  expect(watcher.at(p2)).toEqual(child.start);
});

test.each([
  ['all keys', undefined, [p1, p2, p3, p4]],
  ['a key of the second child', 50, [p3]],
  ['a key of the grandchild', 200, [p4]],
])('after several splits, a watch of %s starts where its keys are', async (_, hash, expected) => {
  const children = new Map([
    [p1, [child, { ...child, partition: p3, from: 50, to: 99 }]],
    [p2, [{ ...child, partition: p4, from: 200 }]],
  ]);
  const ask = (partition: PartitionId): Promise<KvOutcome> =>
    Promise.resolve({
      type: 'point',
      origin,
      point: at(20),
      lineage: { ...lineage, children: children.get(partition) ?? [] },
    });
  expect([...(await startingPoints([p1], hash, ask)).keys()]).toEqual(expected);
});

test.each([
  ['in place of a partition', undefined, [1, 0]],
  ['beside all partitions', undefined, [1, 2, 0]],
  ['beside the child that has its key', 100, [3, 0]],
])('a cursor may not name the metadata group %s', (_, hash, named) => {
  const partitions = [{ id: p1 }, { id: p2 }];
  const map = { partitions, partition: (id: number) => partitions[id - 1], partitionOf: () => partitions[0] };
  const positions = new Map(named.map((id) => [id as PartitionId, at(5)]));
  expect(canResumeIn(map as unknown as PartitionMap, positions, hash)).toBe(false);
});

test.each([
  ['all keys', undefined, [p1, p2], [p1, p2, p3]],
  ['one key', 50, [p1], [p3]],
])('a watcher of %s follows a second child, and keeps its position in the first', (_, hash, before, after) => {
  const target = { type: 'prefix', bytes: Buffer.alloc(0) } as const;
  const positions = new Map(before.map((partition) => [partition, at(20)]));
  const watcher = new Watcher({ target, positions, hash, cluster: 7, sink: {} as WatchSink, nowMs: 0 });
  watcher.followChildren(p1, {
    ...lineage,
    children: [child, { ...child, partition: p3, from: 50, to: 99, index: 15 }],
  });
  const indexes = Array.from(watcher.partitions(), (partition) => [partition, watcher.at(partition).index]);
  expect(indexes).toEqual(after.map((partition) => [partition, partition === p3 ? 3 : 20]));
});
