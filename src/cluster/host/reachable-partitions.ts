/** Whether a node can serve any key at all, itself or by forwarding. It decides from memory, and wakes no group. */
import type { PartitionDescriptor } from '../map/descriptors.ts';
import type { PartitionMap } from '../map/partition-map.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { Transport } from '../../core/ports/transport.ts';
import type { HostedReplicas } from './hosted-replicas.ts';
import type { ReplicationWatch } from './replication-watch.ts';

export interface ReachSources {
  readonly nodeId: NodeId;
  readonly map: Pick<PartitionMap, 'partitions'>;
  readonly replicas: Pick<HostedReplicas, 'readable'>;
  readonly replication: Pick<ReplicationWatch, 'isCutOffFrom'>;
  /** The transport for requests, which reaches no peer until this node is a member. */
  readonly transport: Pick<Transport, 'connected' | 'linked'>;
}

export function reachesAnyPartition(sources: ReachSources): boolean {
  return sources.map.partitions.some((partition) => reaches(sources, partition));
}

/**
 * A local replica knows the leader. It may lag, because requests go to that leader. Without one, the node has only hints
 * from earlier requests, which an idle node never renews. Links to a majority of the replicas then stand for a leader.
 */
function reaches({ nodeId, replicas, replication, transport }: ReachSources, partition: PartitionDescriptor): boolean {
  const replica = replicas.readable(partition.id);
  if (replica !== undefined) {
    const leader = replica.leader()?.nodeId;
    return leader !== undefined && !replication.isCutOffFrom(leader);
  }
  const linked = partition.replicas.filter(
    ({ nodeId: peer }) => peer !== nodeId && transport.connected(peer) && transport.linked(peer),
  );
  return 2 * linked.length > partition.replicas.length;
}
