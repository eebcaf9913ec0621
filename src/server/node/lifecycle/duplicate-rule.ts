/**
 * Decides whether this node's cluster is an accidental duplicate of another one. Pure. A duplicate forms when all initial
 * members start without their data, and no member that joined later reaches them in time.
 *
 * Safety: the original cluster must never be the one that stops. So it takes two independent signs, of which the first
 * needs no clock.
 * 1. The other cluster knows every node that this one has ever had, and one more. A duplicate consists of wiped members
 *    of the original, and a map never forgets a node. So a duplicate knows no node that the original does not, and the
 *    original does not stop, however wrong the clocks were. Two clusters never both pass this test.
 * 2. The other cluster was bootstrapped earlier. That protects the original if an operator has added new nodes to the
 *    duplicate. A wrong clock alone can only keep a duplicate serving, which is still reported.
 *
 * The remaining conditions exclude clusters that are not duplicates at all:
 * - An address that was reused. The other cluster must have the same name, and still list this node's id at this node's
 *   address. It then sends its clients here, so serving them other data is never right.
 * - A replacement. A restore or a forced recovery raises the generation, and shows that an operator chose this cluster.
 * - The remains of an abandoned cluster. They have no quorum, and so give no description (`duplicates.ts`).
 * - A clone of this cluster's directories. It has the same id, so it is not older.
 *
 * If an operator defeats both signs, the node still deletes nothing, and `--serve-duplicate` brings it back.
 */
import { isOlderCluster } from '../../../cluster/bootstrap/cluster-age.ts';
import { allGroups, type PartitionMap } from '../../../cluster/map/partition-map.ts';
import type { NodeId } from '../../../core/ports/ids.ts';

/** What the leader of a cluster's metadata group says about it. */
export interface ClusterDescription {
  readonly clusterId: string;
  readonly clusterName: string;
  /** Every node that the cluster has ever had. */
  readonly nodes: readonly DescribedNode[];
}

export interface DescribedNode {
  readonly nodeId: NodeId;
  readonly peer: string;
  /** It is a member, or may rejoin. */
  readonly isExpected: boolean;
}

export interface OwnCluster {
  readonly nodeId: NodeId;
  readonly clusterId: string;
  readonly clusterName: string;
  readonly map: PartitionMap;
}

export function isDuplicateOf(other: ClusterDescription, { nodeId, clusterId, clusterName, map }: OwnCluster): boolean {
  const known = new Map(other.nodes.map((node) => [node.nodeId, node]));
  const hasOutgrownOwn = map.nodes.every((node) => known.has(node.nodeId)) && known.size > map.nodes.length;
  const isOlder = isOlderCluster({ other: other.clusterId, own: clusterId });
  const listed = known.get(nodeId);
  const listsThisNode = listed?.isExpected === true && listed.peer === map.node(nodeId)?.peer;
  const wasRestored = allGroups(map).some(({ generation }) => generation > 1);
  return hasOutgrownOwn && isOlder && other.clusterName === clusterName && listsThisNode && !wasRestored;
}
