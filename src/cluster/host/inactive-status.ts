import type { ReplicaStatus } from '../admin/status-types.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';

/** The status of a replica that is not running. */
export function inactiveStatus(
  state: Extract<ReplicaStatus['state'], 'in_doubt' | 'stopped'>,
  partition: PartitionId,
  nodeId: NodeId,
): ReplicaStatus {
  const known = { term: 0, leader: undefined, lastIndex: 0, commitIndex: 0, appliedIndex: 0, keys: 0, bytes: 0 };
  return { partition, nodeId, role: 'follower', state, ...known, followers: [] };
}
