/** The meaning of `placement.leaderZones`. It is only a preference: any voter may win an election. */
import type { NodeId } from '../../../core/ports/ids.ts';
import type { PartitionMap } from '../../map/partition-map.ts';

/** The members that should lead. A draining node is about to lose its replicas, so it is not one of them. */
export function preferredNodes({ nodes }: Pick<PartitionMap, 'nodes'>, zones: readonly string[]): ReadonlySet<NodeId> {
  const inZones = nodes.filter(({ labels: { zone } }) => zone !== undefined && zones.includes(zone));
  return new Set(inZones.filter(({ standing }) => standing === 'up').map(({ nodeId }) => nodeId));
}
