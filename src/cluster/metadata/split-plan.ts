/** Chooses the partitions to split. Pure. */
import type { PartitionId } from '../../core/ports/ids.ts';
import type { PlannedSplit } from '../admin/change-types.ts';
import type { PartitionDescriptor } from '../map/descriptors.ts';
import { allGroups } from '../map/partition-map.ts';
import type { SplitRecord } from '../map/split-records.ts';
import type { Cluster } from './placements.ts';

type Partitions = Pick<Cluster, 'map' | 'bytesOf'>;

/** With several partitions per node, every node leads some, and a lost node's load spreads over the others. */
const partitionsPerNode = 4;
/** A store on its way to three copies has three nodes before it can have three replicas, and splits cannot be undone. */
const unsplitNodesMin = 3;
/** A split that left less than this share of the data on its other side has met one large hash tag. */
const lopsidedShare = 1 / 8;

/** The partitions that exist or are being filled. */
export function partitionCount({ map }: Pick<Cluster, 'map'>): number {
  return map.partitions.length + map.forming.length;
}

export function nextPartitionId({ map }: Pick<Cluster, 'map'>): PartitionId {
  return (Math.max(...allGroups(map).map(({ id }) => id)) + 1) as PartitionId;
}

/** The count that `auto` wants. A node that is down or leaving does not count, so a replacement causes no split. */
export function countForNodes({ map, isUp, replicationFactor }: Cluster, joining = 0): number {
  const nodes = joining + map.nodes.filter(({ nodeId, standing }) => standing === 'up' && isUp(nodeId)).length;
  return nodes > Math.max(replicationFactor, unsplitNodesMin) ? partitionsPerNode * nodes : 1;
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

/** The partitions above the size, largest first, except those that a split has failed to make smaller. */
export function oversizedPartitions(
  { map, bytesOf }: Partitions,
  splits: readonly SplitRecord[],
  bytesMax: number,
): readonly PartitionDescriptor[] {
  const isLopsided = (id: PartitionId): boolean => {
    const last = splits.findLast(({ parent, child }) => parent === id || child === id);
    return last !== undefined && bytesOf(last.parent === id ? last.child : last.parent) < lopsidedShare * bytesOf(id);
  };
  return map.partitions
    .filter(({ id }) => bytesOf(id) > bytesMax && !isLopsided(id))
    .sort((one, other) => bytesOf(other.id) - bytesOf(one.id));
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
