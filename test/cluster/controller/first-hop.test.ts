import { expect, test } from 'vitest';
import { buildPartitionMap } from '../../../src/cluster/map/partition-map.ts';
import { firstHop } from '../../../src/cluster/controller/moves/first-hop.ts';

test.each(['zone', 'host'])('the first of two moves replaces one replica within its %s', (label) => {
  const nodes = ['a1', 'a2', 'b1', 'b2', 'c1', 'c2'].map((nodeId) => {
    return { nodeId, http: `http://${nodeId}:1`, peer: `${nodeId}:2`, labels: { [label]: nodeId.charAt(0) } };
  });
  const map = buildPartitionMap({ partitions: 6, replicationFactor: 3, nodes });
  for (const { id, replicas } of map.partitions) {
    const held = replicas.map(({ nodeId }) => nodeId);
    const target = map.nodes.map(({ nodeId }) => nodeId).filter((nodeId) => !held.includes(nodeId));
    const hop = firstHop({ map }, { partition: id, target, reason: 'balance' })!;
    expect(hop.target.map((nodeId) => nodeId.charAt(0)).sort()).toEqual(['a', 'b', 'c']);
    expect(hop.target.filter((nodeId) => target.includes(nodeId))).toHaveLength(1);
    expect(firstHop({ map }, hop)).toBeUndefined();
  }
});
