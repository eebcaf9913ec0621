/** Which removed nodes the controller dials. */
import { expect, test } from 'vitest';
import { LiveMap } from '../../../../src/cluster/map/live-map.ts';
import { buildPartitionMap } from '../../../../src/cluster/map/partition-map.ts';
import { anyStart, type NodeRecord } from '../../../../src/cluster/map/records.ts';
import { RemovalNotices } from '../../../../src/server/node/lifecycle/removal-notices.ts';
import { bootstrap } from '../../../cluster/bootstrap/initial-members.ts';
import { nodeRecord } from '../../../cluster/metadata/samples.ts';

const removed = (name: string): NodeRecord => nodeRecord(name, { standing: 'removed', peer: `${name}:1` });

/** The nodes that are dialed in one round, in a cluster that began with n1 to n3. */
function dialed(records: readonly NodeRecord[], down: readonly string[] = []): string[] {
  const map = new LiveMap(buildPartitionMap(bootstrap(3)));
  map.merge({ nodes: records.map((record) => ({ record, revision: 5 })), partitions: [] });
  const names: string[] = [];
  const notices = new RemovalNotices({
    map,
    isUp: (nodeId) => !down.includes(nodeId),
    dismiss: ({ nodeId }) => void names.push(nodeId),
  });
  for (let poll = 0; poll < 6; poll++) notices.poll();
  return names;
}

test('none while an initial member is up at its first address', () => {
  expect(dialed([removed('n1'), removed('n2')])).toEqual([]);
});

test('all once the last initial member is down or has moved', () => {
  expect(dialed([removed('n1'), removed('n2')], ['n3'])).toEqual(['n1', 'n2']);
  expect(dialed([removed('n1'), removed('n2'), nodeRecord('n3', { peer: 'moved:1' })])).toEqual(['n1', 'n2']);
});

test('not a readmitted node, nor an address that a member has now', () => {
  const readmitted = { ...removed('n2'), nonce: anyStart };
  expect(dialed([removed('n1'), readmitted, removed('n3'), nodeRecord('n4', { peer: 'n1:1' })])).toEqual(['n3']);
});
