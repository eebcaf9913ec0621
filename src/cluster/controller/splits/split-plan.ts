/** Chooses the partitions to split. Pure. */
import { autoCountFor, partitionsPerNode, unsplitNodesMin } from '../../../topology/node-sizing.ts';
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import type { PlannedSplit } from '../../admin/change-types.ts';
import type { PartitionDescriptor } from '../../map/descriptors.ts';
import type { LiveMap } from '../../map/live-map.ts';
import { allGroups } from '../../map/partition-map.ts';
import type { Cluster } from '../moves/placements.ts';

type Partitions = Pick<Cluster, 'bytesOf'> & { readonly map: LiveMap };

/** The partitions that exist or are being filled. */
export function partitionCount({ map }: Pick<Cluster, 'map'>): number {
  return map.partitions.length + map.forming.length;
}

/** Safety: the id of an abandoned child is never used again, because a node that was down may still have its replica. */
export function nextPartitionId({ map }: Pick<Partitions, 'map'>): PartitionId {
  return (Math.max(map.abandoned.at(-1)?.child ?? 0, ...allGroups(map).map(({ id }) => id)) + 1) as PartitionId;
}

/** The members that are neither down nor leaving. */
export function servingNodes({ map, isUp }: Cluster): readonly NodeId[] {
  return map.nodes.flatMap(({ nodeId, standing }) => (standing === 'up' && isUp(nodeId) ? [nodeId] : []));
}

/** The members that are serving or soon will be, such as one that is restarting or has just joined. */
export function expectedNodes({ map, isLost }: Cluster): readonly NodeId[] {
  const staying = map.nodes.filter(({ standing }) => standing === 'up' || standing === 'joining');
  return staying.map(({ nodeId }) => nodeId).filter((nodeId) => !isLost(nodeId));
}

export function countForExpectedNodes(cluster: Cluster): number {
  return autoCountFor({ nodes: expectedNodes(cluster).length, factor: cluster.replicationFactor });
}

/** The count that suits the serving nodes, and `joining` more. */
export function countForNodes(cluster: Cluster, joining = 0): number {
  return autoCountFor({ nodes: servingNodes(cluster).length + joining, factor: cluster.replicationFactor });
}

/** The most nodes for which this count is enough. */
export function nodesServedBy({ count, factor }: { readonly count: number; readonly factor: number }): number {
  return Math.max(factor, unsplitNodesMin, Math.floor(count / partitionsPerNode));
}

/** The partitions whose range is the widest once the splits in flight have finished. */
export function widestPartitions({ map }: Pick<Cluster, 'map'>): readonly PartitionDescriptor[] {
  const widths = widthsAfterSplits({ map });
  const widest = Math.max(...widths.values());
  // Equal shares of the hash space differ by up to one hash.
  return map.partitions.filter(({ id }) => widest - (widths.get(id) ?? 0) <= 1);
}

/** The splits that lead to `count`, widest range first. Sizes assume that keys are spread evenly within a partition. */
export function planSplits(cluster: Partitions, count: number): readonly PlannedSplit[] {
  const { map, bytesOf } = cluster;
  const pieces = [...widthsAfterSplits(cluster)].map(([id, width]) => {
    const { from, to, parent } = map.partition(id) as PartitionDescriptor;
    const isForming = map.forming.some((child) => child.id === id);
    return { id, width, bytes: isForming ? bytesOf(parent ?? id) / 2 : (bytesOf(id) * width) / (to - from + 1) };
  });
  const splits: PlannedSplit[] = [];
  for (let child = nextPartitionId(cluster); pieces.length < count; child = (child + 1) as PartitionId) {
    const widest = pieces.reduce((best, piece) => (piece.width > best.width + 1 ? piece : best));
    widest.width /= 2;
    widest.bytes /= 2;
    pieces.push({ ...widest, id: child });
    splits.push({ partition: widest.id, child, bytes: Math.round(widest.bytes) });
  }
  return splits;
}

function widthsAfterSplits({ map }: Pick<Cluster, 'map'>): ReadonlyMap<PartitionId, number> {
  const widthOf = ({ from, to }: PartitionDescriptor): number => to - from + 1;
  const widths = new Map([...map.partitions, ...map.forming].map((partition) => [partition.id, widthOf(partition)]));
  for (const child of map.forming) {
    const parent = child.parent as PartitionId;
    widths.set(parent, (widths.get(parent) ?? 0) - widthOf(child));
  }
  return widths;
}
