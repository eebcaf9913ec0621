/** A node's map is the bootstrap map overlaid with the newest records, in any order of arrival. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { LiveMap } from '../../../src/cluster/map/live-map.ts';
import type { MapChange } from '../../../src/cluster/map/records.ts';
import { buildPartitionMap } from '../../../src/cluster/map/partition-map.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { bootstrap } from '../bootstrap/initial-members.ts';
import { id, nodeRecord, ofNodes, ofPartitions, partitionRecord, withFactor } from '../metadata/samples.ts';

const founding = buildPartitionMap(bootstrap(3));
const n1 = 'n1' as NodeId;
const n4 = 'n4' as NodeId;

describe('the bootstrap map', () => {
  test('applies while there are no records', () => {
    const map = new LiveMap(founding);
    expect(map.epoch).toBe(1);
    expect(map.nodes).toEqual(founding.nodes);
    expect(map.partitions).toEqual(founding.partitions);
    expect(map.metadata).toEqual(founding.metadata);
    expect(map.partition(id(0))).toEqual(founding.metadata);
    expect(map.membershipOf(n1)).toBe(0);
    expect(map.changesSince(0)).toEqual({ nodes: [], partitions: [] });
  });

  test('keeps the spaces around its labels, from which the initial voters were derived', () => {
    const nodes = bootstrap(3).nodes.map((node) => ({ ...node, labels: { zone: ' a' } }));
    const map = new LiveMap(buildPartitionMap({ ...bootstrap(3), nodes }));
    expect([map.initial.node(n1)?.labels, map.node(n1)?.labels]).toEqual([{ zone: ' a' }, { zone: 'a' }]);
  });

  test('is not changed by records', () => {
    const map = new LiveMap(founding);
    map.merge(ofNodes([nodeRecord('n1', { standing: 'removed' }), 5]));
    map.merge(ofPartitions([partitionRecord(3, 2, ['n4']), 6]));
    expect(map.initial).toBe(founding);
    expect(map.initial.node(n1)?.standing).toBe('up');
    expect(map.created(id(3))).toEqual(founding.partition(id(3)));
  });
});

describe('merging records', () => {
  test('a new node is listed in order of ids, with its weight, labels and stay', () => {
    const map = new LiveMap(buildPartitionMap({ ...bootstrap(3), nodes: bootstrap(4).nodes.slice(1) }));
    const record = nodeRecord('n1', { weight: 2, labels: { zone: 'a' }, standing: 'joining', stay: 2 });
    expect(map.merge(ofNodes([record, 8]))).toBe(true);
    expect(map.nodes.map(({ nodeId }) => nodeId)).toEqual(['n1', 'n2', 'n3', 'n4']);
    const { stay: _stay, nonce: _nonce, ...known } = record;
    expect(map.node(n1)).toEqual(known);
    expect(map.membershipOf(n1)).toBe(2);
    expect(map.epoch).toBe(8);
  });

  test('a removed node stays listed as removed', () => {
    const map = new LiveMap(founding);
    map.merge(ofNodes([nodeRecord('n1', { standing: 'removed' }), 5]));
    expect(map.nodes.map(({ nodeId, standing }) => `${nodeId} ${standing}`)).toEqual(['n1 removed', 'n2 up', 'n3 up']);
  });

  test('a partition keeps its range and generation when its members change', () => {
    const map = new LiveMap(founding);
    const before = map.partition(id(3));
    map.merge(ofPartitions([partitionRecord(3, 2, ['n4', 'n2']), 6]));
    const after = map.partition(id(3));
    expect(after).toEqual({ ...before, ...partitionRecord(3, 2, ['n4', 'n2']), incarnation: undefined });
    expect(map.partitionOf(before?.from ?? -1)).toBe(after);
    expect(map.partitions.filter((one) => one.id !== id(3))).toEqual(
      founding.partitions.filter((one) => one.id !== id(3)),
    );
  });

  test('the metadata group moves like any other', () => {
    const map = new LiveMap(founding);
    map.merge(ofPartitions([partitionRecord(0, 2, ['n4']), 6]));
    expect(map.metadata).toEqual({ ...founding.metadata, ...partitionRecord(0, 2, ['n4']), incarnation: undefined });
    expect(map.partitions).toEqual(founding.partitions);
  });

  test('an older or duplicate record of a node is ignored', () => {
    const map = new LiveMap(founding);
    map.merge(ofNodes([nodeRecord('n4'), 9]));
    expect(map.merge(ofNodes([nodeRecord('n4', { standing: 'joining' }), 7]))).toBe(false);
    expect(map.merge(ofNodes([nodeRecord('n4', { standing: 'removed' }), 9]))).toBe(false);
    expect(map.merge({ nodes: [], partitions: [] })).toBe(false);
    expect(map.node(n4)?.standing).toBe('up');
    expect(map.epoch).toBe(9);
  });

  test('an unknown record below the epoch is merged, and the epoch is unchanged', () => {
    const map = new LiveMap(founding);
    map.merge(ofNodes([nodeRecord('n4'), 9]));
    expect(map.merge(ofPartitions([partitionRecord(3, 2, ['n4']), 6]))).toBe(true);
    expect(map.partition(id(3))?.epoch).toBe(2);
    expect(map.epoch).toBe(9);
  });

  test('the newer records of a partly outdated change are merged', () => {
    const map = new LiveMap(founding);
    map.merge(ofNodes([nodeRecord('n4'), 9]));
    expect(map.merge(ofNodes([nodeRecord('n4', { standing: 'joining' }), 7], [nodeRecord('n5'), 10]))).toBe(true);
    expect(map.nodes.map(({ nodeId, standing }) => `${nodeId} ${standing}`).slice(3)).toEqual(['n4 up', 'n5 up']);
  });
});

test('the changes since an epoch are those with a higher revision', () => {
  const map = new LiveMap(founding);
  map.merge(ofNodes([nodeRecord('n4'), 9], [nodeRecord('n5'), 4]));
  map.merge(ofPartitions([partitionRecord(3, 2, ['n4']), 6]));
  expect(map.changesSince(9)).toEqual({ nodes: [], partitions: [] });
  expect(map.changesSince(6)).toEqual(ofNodes([nodeRecord('n4'), 9]));
  expect(map.changesSince(5)).toEqual({
    ...ofNodes([nodeRecord('n4'), 9]),
    partitions: [{ record: partitionRecord(3, 2, ['n4']), revision: 6 }],
  });
  expect(map.changesSince(0).nodes).toHaveLength(2);
});

test('listeners are called after each change, and only then', () => {
  const map = new LiveMap(founding);
  const heard: string[] = [];
  map.onChange(() => heard.push(`one at ${map.epoch}`));
  map.onChange(() => heard.push(`two at ${map.epoch}`));
  map.merge(ofNodes([nodeRecord('n4'), 9]));
  map.merge(ofNodes([nodeRecord('n4'), 9]));
  map.merge(ofPartitions([partitionRecord(3, 2, ['n4']), 11]));
  expect(heard).toEqual(['one at 9', 'two at 9', 'one at 11', 'two at 11']);
});

test('the result does not depend on the order or repetition of changes', async () => {
  const changes: readonly MapChange[] = [
    ofNodes([nodeRecord('n4', { standing: 'joining', nonce: 'a' }), 2]),
    ofNodes([nodeRecord('n4', { standing: 'joining', nonce: 'b', stay: 1 }), 3]),
    {
      ...ofPartitions([partitionRecord(0, 2, ['n4']), 5]),
      nodes: [{ record: nodeRecord('n4', { stay: 1 }), revision: 5 }],
    },
    ofPartitions([partitionRecord(3, 2, ['n4', 'n2']), 6], [partitionRecord(4, 2, ['n4', 'n2']), 7]),
    ofPartitions([partitionRecord(3, 3, ['n2']), 8]),
    ofNodes([nodeRecord('n1', { standing: 'draining' }), 9]),
    ofNodes([nodeRecord('n1', { standing: 'removed' }), 12]),
  ];
  const inOrder = new LiveMap(founding);
  for (const change of changes) inOrder.merge(change);
  const place = fc.nat({ max: changes.length - 1 });
  const order = fc.tuple(fc.array(place), fc.shuffledSubarray([...changes.keys()], { minLength: changes.length }));
  await fc.assert(
    fc.property(order, ([some, all]) => {
      const map = new LiveMap(founding);
      let epoch = map.epoch;
      for (const i of [...some, ...all]) {
        map.merge(changes[i] as MapChange);
        expect(map.epoch).toBeGreaterThanOrEqual(epoch);
        epoch = map.epoch;
      }
      expect([map.epoch, map.nodes, map.partitions, map.metadata]).toEqual([
        inOrder.epoch,
        inOrder.nodes,
        inOrder.partitions,
        inOrder.metadata,
      ]);
      const byRevision = (change: MapChange): unknown =>
        [...change.nodes, ...change.partitions].toSorted((a, b) => a.revision - b.revision);
      expect(byRevision(map.changesSince(0))).toEqual(byRevision(inOrder.changesSince(0)));
    }),
    { numRuns: 200 },
  );
});

test('the replication factor reaches a node whose epoch has passed its record, and never goes back', () => {
  const [source, node] = [0, 1].map(() => new LiveMap(buildPartitionMap(bootstrap(5)))) as [LiveMap, LiveMap];
  source.merge(withFactor(5, 4));
  for (const map of [source, node]) map.merge(ofNodes([nodeRecord('n6'), 9]));
  expect(node.merge(source.changesSince(node.epoch))).toBe(true);
  expect(node.merge(withFactor(1, 3))).toBe(false);
  expect([node.replicationFactor, node.epoch, node.initial.replicationFactor]).toEqual([5, 9, 3]);
});
