/** The cluster's status, merged from the reports of its nodes. */
import { decode, encode } from '@msgpack/msgpack';
import { describe, expect, test } from 'vitest';
import { keyHash } from '../../../src/core/kv/key-hash.ts';
import { buildPartitionMap } from '../../../src/cluster/map/partition-map.ts';
import {
  clusterStatus,
  collectStatus,
  encodeStatus,
  locateKey,
  partitionStatuses,
  type StatusReports,
} from '../../../src/cluster/admin/status.ts';
import type { ReplicaStatus } from '../../../src/cluster/admin/status-types.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import { bootstrap } from '../bootstrap/initial-members.ts';

const map = buildPartitionMap({ ...bootstrap(3), partitions: 2 });
const id = (name: string): NodeId => name as NodeId;

function replica(nodeId: string, partition: number, changes: Partial<ReplicaStatus> = {}): ReplicaStatus {
  return {
    partition: partition as PartitionId,
    nodeId: id(nodeId),
    role: 'follower',
    state: 'ok',
    term: 4,
    leader: id('n1'),
    lastIndex: 20,
    commitIndex: 18,
    appliedIndex: 17,
    keys: 5,
    bytes: 500,
    followers: [],
    ...changes,
  };
}

function leader(nodeId: string, partition: number, changes: Partial<ReplicaStatus> = {}): ReplicaStatus {
  const followers = ['n1', 'n2', 'n3']
    .filter((name) => name !== nodeId)
    .map((name, i) => ({ nodeId: id(name), matchIndex: 29 - i * 9 }));
  return replica(nodeId, partition, {
    role: 'leader',
    lastIndex: 30,
    commitIndex: 29,
    appliedIndex: 28,
    followers,
    ...changes,
  });
}

function reports(...groups: readonly (readonly ReplicaStatus[])[]): StatusReports {
  return new Map(groups.map((group) => [group[0]?.nodeId ?? id('nobody'), group]));
}

test('with all nodes reachable, indexes and lags come from the leader', () => {
  const merged = partitionStatuses(map, reports([leader('n1', 1)], [replica('n2', 1)], [replica('n3', 1)]));
  const [first] = merged;
  expect({ ...first, replicas: first?.replicas.toSorted((a, b) => (a.nodeId < b.nodeId ? -1 : 1)) }).toEqual({
    id: 1,
    range: [0, 2_147_483_647],
    epoch: 1,
    incarnation: 1,
    leader: 'n1',
    term: 4,
    commitIndex: 29,
    appliedIndex: 28,
    replicas: [
      { nodeId: 'n1', role: 'leader', matchIndex: 30, lag: 0, state: 'ok' },
      { nodeId: 'n2', role: 'follower', matchIndex: 29, lag: 1, state: 'ok' },
      { nodeId: 'n3', role: 'follower', matchIndex: 20, lag: 10, state: 'ok' },
    ],
    keys: 5,
    bytes: 500,
  });
});

test('the leader of the newer term wins over a deposed one that still claims to lead', () => {
  const merged = partitionStatuses(
    map,
    reports([leader('n1', 1)], [leader('n2', 1, { term: 5 })], [replica('n3', 1, { term: 5 })]),
  );
  expect(merged[0]).toMatchObject({ leader: 'n2', term: 5 });
  expect(merged[0]?.replicas.filter(({ role }) => role === 'leader').map(({ nodeId }) => nodeId)).toEqual(['n2']);
});

test('a node that does not respond is unreachable, and its match index comes from the leader', () => {
  const merged = partitionStatuses(map, reports([leader('n1', 1)], [replica('n2', 1)]));
  expect(merged[0]?.replicas.find(({ nodeId }) => nodeId === 'n3')).toEqual({
    nodeId: 'n3',
    role: 'follower',
    matchIndex: 20,
    lag: 10,
    state: 'unreachable',
  });
});

test('without a leader, the fields that only a leader knows are omitted', () => {
  const merged = partitionStatuses(
    map,
    reports([replica('n2', 1, { term: 6 })], [replica('n3', 1, { commitIndex: 15 })]),
  );
  expect(merged[0]).toMatchObject({ leader: null, term: 6, commitIndex: 18, appliedIndex: 17 });
  expect(merged[0]).not.toHaveProperty('keys');
  expect(merged[0]?.replicas.find(({ nodeId }) => nodeId === 'n3')).toMatchObject({ matchIndex: 15, lag: 3 });
});

test('a partition that no node reports is still listed', () => {
  expect(partitionStatuses(map, new Map())[1]).toMatchObject({ id: 2, leader: null, term: 0, commitIndex: 0 });
});

test('the cluster lists the state and leader count of each node', () => {
  const status = clusterStatus(
    { clusterId: 'c', name: 'dev' },
    map,
    reports([leader('n1', 1), leader('n1', 2)], [replica('n2', 1), replica('n2', 2)]),
  );
  expect(status).toMatchObject({ clusterId: 'c', name: 'dev', epoch: 1, partitions: 2 });
  expect(status.nodes.map(({ nodeId, state, leads, replicas }) => [nodeId, state, leads, replicas])).toEqual([
    ['n1', 'up', 2, 2],
    ['n2', 'up', 0, 2],
    ['n3', 'down', 0, 2],
  ]);
});

test.each(['joining', 'draining'] as const)('a %s node that does not report is marked as unreachable', (standing) => {
  const changing = { ...map, nodes: map.nodes.map((node) => (node.nodeId === 'n1' ? node : { ...node, standing })) };
  const { nodes } = clusterStatus({ clusterId: 'c', name: 'dev' }, changing, reports([replica('n2', 1)]));
  expect(nodes.map(({ state, unreachable }) => [state, unreachable])).toEqual([
    ['down', undefined],
    [standing, undefined],
    [standing, true],
  ]);
});

test('the cluster status shows the metadata group and its nodes, but not its size', () => {
  const { metadata, nodes } = clusterStatus(
    { clusterId: 'c', name: 'dev' },
    map,
    reports([leader('n1', 0)], [replica('n2', 0)]),
  );
  expect(metadata.replicas.filter(({ state }) => state !== 'ok')).toMatchObject([{ nodeId: 'n3' }]);
  expect([metadata.leader, metadata.keys, metadata.bytes]).toEqual(['n1', undefined, undefined]);
  expect(nodes.map(({ holdsMetadata }) => holdsMetadata)).toEqual([true, true, true]);
});

test('collected reports arrive unchanged, and unresponsive nodes and malformed reports are omitted', async () => {
  const sent = [replica('n2', 1, { leader: undefined }), leader('n2', 2)];
  const collected = await collectStatus({
    nodeId: id('n1'),
    map,
    statusTimeoutMs: 500,
    local: () => [leader('n1', 1)],
    transport: {
      request: (to, kind, _payload, timeoutMs) => {
        expect([kind, timeoutMs]).toEqual(['status', 500]);
        return to === 'n2'
          ? Promise.resolve(decode(encode(encodeStatus(sent))))
          : Promise.reject(new Error('not connected'));
      },
    },
  });
  expect(collected).toEqual(
    new Map([
      ['n1', [leader('n1', 1)]],
      ['n2', sent],
    ]),
  );

  for (const nonsense of [null, {}, [{}], [{ ...replica('n2', 1), leader: null, term: -1 }]]) {
    const again = await collectStatus({
      nodeId: id('n1'),
      map,
      statusTimeoutMs: 500,
      local: () => [],
      transport: { request: () => Promise.resolve(nonsense) },
    });
    expect([...again.keys()]).toEqual(['n1']);
  }
});

test('a key is located without a network call', () => {
  const key = Buffer.from('hello');
  const located = locateKey(map, key, (partition) => (partition === 2 ? id('n3') : undefined));
  expect(located).toMatchObject({ hash: 0x888d766e, partition: 2, leader: 'n3' });
  expect(located.replicas.toSorted()).toEqual(['n1', 'n2', 'n3']);
  expect(keyHash(key)).toBe(0x888d766e);
  expect(locateKey(map, key, () => undefined).leader).toBeNull();
});

describe('the nodes that may fail', () => {
  const [n1, n2, n3, n4] = ['n1', 'n2', 'n3', 'n4'].map(id) as [NodeId, NodeId, NodeId, NodeId];
  type Changes = Readonly<Record<string, Partial<ReplicaStatus>>>;

  /** n1 leads every group, and the changes apply to the metadata group. n4 runs a replica only if it has changes. */
  function tolerated(changes: Changes): number | undefined {
    const groups = [n1, n2, n3].map((nodeId) =>
      [0, 1, 2].map((group) => (nodeId === n1 ? leader : replica)(nodeId, group, group === 0 ? changes[nodeId] : {})),
    );
    const all = changes[n4] === undefined ? groups : [...groups, [replica(n4, 0, changes[n4])]];
    return clusterStatus({ clusterId: 'c', name: 'dev' }, map, reports(...all)).survival.nodes;
  }

  test.each<[string, number, Changes]>([
    ['no node reports a finding', 1, {}],
    ['the leader says that a follower lags', 0, { n1: { lagging: [n3] } }],
    ['only the follower has noticed that its link to the leader is down', 0, { n3: { unlinked: [n1] } }],
    ['two followers cannot reach each other', 0, { n2: { unlinked: [n3] } }],
    ['a follower knows no leader', 0, { n3: { leader: undefined } }],
    ['a follower’s log is not verified', 0, { n3: { unverified: true } }],
    ['there is no leader', 0, { n1: { role: 'follower' } }],
    ['a new leader has not heard from a follower that is behind', 0, { n1: { unconfirmed: [n3] } }],
    ['a new leader has not heard from one that is not', 1, { n1: { unconfirmed: [n3] }, n3: { commitIndex: 29 } }],
    ['a learner is being filled', 1, { n1: { voters: [n1, n2, n3] }, n4: { role: 'learner', state: 'snapshot' } }],
    ['a new voter that the directory lacks is down', 0, { n1: { voters: [n1, n2, n4] } }],
    ['it has replaced a listed one', 1, { n1: { voters: [n1, n2, n4] }, n3: { state: 'stopped' }, n4: {} }],
    [
      'it is still replacing that one',
      0,
      { n1: { voters: [n1, n2, n4], outgoingVoters: [n1, n2, n3] }, n3: { state: 'stopped' }, n4: {} },
    ],
  ])('when %s: %i', (_case, expected, changes) => {
    expect(tolerated(changes)).toBe(expected);
  });
});
