/**
 * A cluster that began with one copy because it had fewer than three nodes gets three copies once it has three nodes.
 * Until then, plans make only the required moves, so an only copy leaves its node only in a drain. A split does not move
 * one either, because a child begins on the nodes of its parent.
 *
 * Safety: only a bootstrap list with an automatic factor allows the raise, so an upgrade changes no factor. The raise
 * writes the same record as `flotilla replicas`, on the condition that it does not exist. So it happens at most once,
 * and never overrides an operator's choice, not even a concurrent one.
 */
import { autoFactor } from '../../../topology/replication.ts';
import type { MapNode } from '../../map/partition-map.ts';
import type { RecordChange } from '../../metadata/writer.ts';
import { refusalToSetFactor, type Cluster } from '../moves/placements.ts';

export const autoFactorRaise: RecordChange = {
  type: 'put',
  record: { type: 'replication', record: { factor: autoFactor } },
  revision: 0,
};

/** The raise waits until an operator's request for it would be accepted. */
export function isRaiseDue(cluster: Cluster): boolean {
  return cluster.map.awaitsThirdNode === true && refusalToSetFactor(cluster, autoFactor) === undefined;
}

/** The factor that the cluster will have with this node, for the plan of its join. */
export function factorAfterJoin({ map, replicationFactor }: Cluster, joining: MapNode): number {
  const others = map.nodes.filter(
    ({ nodeId, standing }) => nodeId !== joining.nodeId && (standing === 'up' || standing === 'joining'),
  );
  return map.awaitsThirdNode === true && others.length + 1 >= autoFactor ? autoFactor : replicationFactor;
}
