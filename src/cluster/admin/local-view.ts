/** What a node knows of the cluster from its own map and connections. It sends nothing, and wakes no Raft group. */
import { survivalOf, type Survival, type Voters } from '../../base/survival.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { Transport } from '../../core/ports/transport.ts';
import type { PartitionDescriptor } from '../map/descriptors.ts';
import { memberNodes, type PartitionMap } from '../map/partition-map.ts';

export interface LocalView {
  readonly nodeId: NodeId;
  readonly map: Pick<PartitionMap, 'nodes' | 'partitions' | 'metadata'>;
  readonly transport: Pick<Transport, 'connected' | 'roundTripMs'>;
}

/** Every replica on a connected node counts as healthy. */
export function localSurvival({ nodeId: self, map, transport }: LocalView): Survival {
  const isUp = (nodeId: NodeId): boolean => nodeId === self || transport.connected(nodeId);
  const votersOf = ({ replicas }: PartitionDescriptor): Voters => {
    const voters = replicas.map(({ nodeId }) => nodeId);
    return { voters, healthy: voters.filter(isUp) };
  };
  return survivalOf({
    nodes: memberNodes(map).map(({ nodeId, labels }) => ({ nodeId, labels, isDown: !isUp(nodeId) })),
    partitions: map.partitions.map(votersOf),
    metadata: votersOf(map.metadata),
  });
}

/** In ms, by the id of each connected peer. */
export function peerRoundTrips({ nodeId: self, map, transport }: LocalView): Record<string, number> {
  const entries = memberNodes(map).flatMap(({ nodeId }) => {
    const ms = nodeId === self ? undefined : transport.roundTripMs(nodeId);
    return ms === undefined ? [] : [[nodeId, Math.round(ms * 100) / 100] as const];
  });
  return Object.fromEntries(entries);
}
