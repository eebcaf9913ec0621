/** The stop of a node that a move has made a voter, which the directory does not list yet. */
import { expect, test } from 'vitest';
import type { ReplicaStatus } from '../../../src/cluster/admin/status-types.ts';
import { StopGuard } from '../../../src/cluster/admin/stop-guard.ts';
import type { PartitionDescriptor } from '../../../src/cluster/map/descriptors.ts';
import { buildPartitionMap } from '../../../src/cluster/map/partition-map.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';

const names = Array.from({ length: 7 }, (_, index) => `n${index + 1}` as NodeId);
const map = buildPartitionMap({
  partitions: 1,
  replicationFactor: 3,
  nodes: names.map((nodeId) => ({ nodeId, http: `http://${nodeId}:1`, peer: `${nodeId}:1` })),
});
const partition = map.partitions[0] as PartitionDescriptor;
const hostsOf = ({ replicas }: PartitionDescriptor): NodeId[] => replicas.map(({ nodeId }) => nodeId);
const [first, second] = hostsOf(partition) as [NodeId, NodeId];
const unlisted = names.find((id) => ![partition, map.metadata].flatMap(hostsOf).includes(id)) as NodeId;
const waiting = {
  type: 'waiting',
  reason: `partition 1 may need ${unlisted}: no leader with a quorum is known`,
  allStopping: false,
};

function replicas(group: PartitionDescriptor, hosts: readonly NodeId[], leader?: NodeId): ReplicaStatus[] {
  const progress = { term: 1, lastIndex: 1, commitIndex: 1, appliedIndex: 1, keys: 0, bytes: 0, followers: [] };
  return hosts.map((nodeId) => {
    const role = nodeId === leader ? 'leader' : 'follower';
    return { partition: group.id, nodeId, role, state: 'ok', leader, ...progress };
  });
}

const healthy = (group: PartitionDescriptor): ReplicaStatus[] => replicas(group, hostsOf(group), hostsOf(group)[0]);

/** Asks `first` in a dry run. The nodes in `down` do not respond. */
function ask(
  inPartition: readonly ReplicaStatus[],
  down: readonly NodeId[] = [],
  inMetadata = healthy(map.metadata),
): Promise<unknown> {
  const all = [...inMetadata, ...inPartition];
  const guard = new StopGuard({
    nodeId: first,
    map,
    transport: {
      request: (to) => (down.includes(to) ? Promise.reject(new Error('timeout')) : Promise.resolve('none')),
    },
    reports: () => Promise.resolve(new Map(names.map((id) => [id, all.filter(({ nodeId }) => nodeId === id)]))),
    statusTimeoutMs: 500,
    clock: { monotonicMs: () => 0 },
    logger: { info: () => undefined, warn: () => undefined },
  });
  return guard.prepare(unlisted, { dryRun: true });
}

test('it waits while the group of its replica has no leader', async () => {
  expect(await ask(replicas(partition, [first, second, unlisted]))).toEqual(waiting);
});

test('it also waits if that is the metadata group', async () => {
  const leaderless = replicas(map.metadata, [...hostsOf(map.metadata), unlisted]);
  expect(await ask(healthy(partition), [], leaderless)).toMatchObject({
    reason: expect.stringContaining(`metadata group may need ${unlisted}`) as string,
  });
});

test('it waits for either of its two groups, although the other has a leader', async () => {
  const inPartition = [first, second, unlisted];
  const inMetadata = [...hostsOf(map.metadata), unlisted];
  const verdicts = [
    await ask(replicas(partition, inPartition), [], replicas(map.metadata, inMetadata, inMetadata[0])),
    await ask(replicas(partition, inPartition, first), [], replicas(map.metadata, inMetadata)),
  ];
  expect(verdicts).toMatchObject([{ type: 'waiting' }, { type: 'waiting' }]);
});

test('it also waits if its replica is receiving a snapshot', async () => {
  const receiving = replicas(partition, [unlisted]).map((one) => ({ ...one, state: 'snapshot' as const }));
  expect(await ask([...replicas(partition, [first, second]), ...receiving])).toEqual(waiting);
});

test('it does not rely on the configuration of a leader that has lost its quorum', async () => {
  const deposed = replicas(partition, [first], first);
  expect(await ask([...deposed, ...replicas(partition, [second, unlisted])])).toEqual(waiting);
});

test('if it does not respond, it waits for every group without a leader', async () => {
  expect(await ask(replicas(partition, [first, second]), [unlisted])).toEqual(waiting);
});

test('it may stop once a leader has a quorum without it', async () => {
  expect(await ask(replicas(partition, [first, second, unlisted], first))).toEqual({ type: 'done' });
});

test('it need not wait for a group of which it has no replica', async () => {
  expect(await ask(replicas(partition, [first]))).toEqual({ type: 'done' });
});
