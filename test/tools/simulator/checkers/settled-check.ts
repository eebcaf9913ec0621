/** Every cluster change must finish once the faults have ended, and the directory must then match the groups. */
import type { NodeId, PartitionId } from '../../../../src/core/ports/ids.ts';
import type { RaftStatus } from '../../../../src/core/raft/types.ts';
import type { Admin } from '../../../../src/server/service/admin.ts';
import { Violation } from '../violation.ts';
import type { SimNode } from '../world/sim-node.ts';
import type { World } from '../world/world.ts';

const timeoutMs = 5000;

/** Describes a change that is still in progress. Resolves with undefined when there is none. */
export async function findUnsettled(world: World, nodes: readonly SimNode[]): Promise<string | undefined> {
  const member = await findMember(nodes);
  if (member === undefined) return 'no member is up';
  const { contact, admin } = member;
  const outcome = await contact.counted(admin.operations(admin.nowMs() + timeoutMs));
  if (outcome.type !== 'operations') return outcome.detail;
  const [moving] = outcome.operations;
  if (moving !== undefined)
    return `partition ${moving.partition} moves to ${moving.to.join(', ')}: ${moving.blockedBy ?? moving.step}`;
  const cluster = await contact.counted(admin.clusterStatus());
  const changing = cluster.nodes.find(({ state }) => state === 'draining' || state === 'joining');
  if (changing !== undefined) return `${changing.nodeId} is ${changing.state}`;
  const { target, pending } = cluster.replication;
  const up = cluster.nodes.filter(({ state }) => state === 'up').length;
  if (pending > 0 && up >= target) return `${pending} partitions do not have ${target} replicas`;
  const removed = new Set(cluster.nodes.filter(({ state }) => state === 'removed').map(({ nodeId }) => nodeId));
  const partitions = [
    await contact.counted(admin.metadataStatus()),
    ...(await contact.counted(admin.partitionStatus())),
  ];
  for (const { id, replicas } of partitions) {
    const members = membersOf(nodes, id);
    const listed = replicas.map(({ nodeId }) => nodeId);
    if (members === undefined) return `partition ${id} has no leader`;
    if (members.some((nodeId) => removed.has(nodeId))) {
      throw new Violation('directory', `${members.join(', ')} hold partition ${id}, and one of them was removed`, id);
    }
    if (members.toSorted().join() === listed.toSorted().join()) continue;
    return `partition ${id} is held by ${members.join(', ')}, and the directory of ${contact.nodeId} says ${listed.join(', ')}`;
  }
  world.trace.note(() => `settled: ${cluster.nodes.map(({ nodeId, state }) => `${nodeId} ${state}`).join(', ')}`);
  return undefined;
}

/** Skips removed nodes, which no longer receive map changes (seed 7413522), and those that were wiped since. */
async function findMember(nodes: readonly SimNode[]): Promise<{ contact: SimNode; admin: Admin } | undefined> {
  for (const contact of nodes) {
    const admin = contact.admin();
    if (admin === undefined || !contact.isMember()) continue;
    const cluster = await contact.counted(admin.clusterStatus());
    if (cluster.nodes.find(({ nodeId }) => nodeId === contact.nodeId)?.state !== 'removed') return { contact, admin };
  }
  return undefined;
}

/** The nodes in the leader's configuration, or undefined if the partition has no leader. */
export function membersOf(nodes: readonly SimNode[], partition: PartitionId): readonly NodeId[] | undefined {
  const status = leaderStatus(nodes, partition);
  return status && ([...status.configuration.hosts.values()] as NodeId[]);
}

export function leaderStatus(nodes: readonly SimNode[], partition: PartitionId): RaftStatus | undefined {
  for (const node of nodes) {
    const status = node.replica(partition)?.status();
    if (status?.role === 'leader') return status;
  }
  return undefined;
}
