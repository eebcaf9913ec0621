/**
 * What must hold in a calm cluster with small disks, once its moves have stopped. A group is *short* if it has fewer
 * replicas than the factor on the members that run and do not drain. Those of them without a replica are its
 * *candidates*. All sizes are those on the simulated disks, never the controller's estimates.
 *
 * - No candidate of a short group can clearly take it. That means that the candidate would keep its reserve, its margin
 *   and `slackBytes` after a copy of the group and of every group that is on its way there, each counted at five
 *   quarters of its size, and that the candidate's zone would hold only a minority of the group.
 * - The operations list each short group that has a candidate as waiting for `disk_space`. The entry names a candidate,
 *   and a number of MiB from 1 to what would clearly be enough for all groups.
 * - After a join without zones, the replicas are balanced, or such an entry names some member.
 * - A wiped node whose new disk holds what the old one did leaves no group short.
 */
import type { Operations, WaitingChange } from '../../../../src/cluster/admin/change-types.ts';
import { allGroups, type PartitionMap } from '../../../../src/cluster/map/partition-map.ts';
import type { PartitionDescriptor } from '../../../../src/cluster/map/descriptors.ts';
import type { NodeId, PartitionId } from '../../../../src/core/ports/ids.ts';
import type { Simulation } from '../simulation-parts.ts';
import type { SimNode } from '../world/sim-node.ts';
import { zoneOf } from '../zones.ts';
import { replicaImbalance } from './balance-check.ts';

export interface StoppedCluster {
  readonly simulation: Simulation;
  readonly map: PartitionMap;
  readonly operations: Operations;
  /** A node has joined, which starts a rebalance. */
  readonly hasGrown: boolean;
  /** The node that was wiped, if its data fits on its new disk. */
  readonly fitting: NodeId | undefined;
}

const MiB = 2 ** 20;
/** A controller may overestimate a copy by this factor. */
const estimateFactor = 1.25;

/** A real LevelDB holds six memtables twice while it compacts, and the sender's size includes up to one more. */
const spareMemtables = 7;

/** A node may need this much beside a copy: those memtables, and a chunk that ends in a large value. */
export function slackBytes({ world: { config }, swarm }: Simulation): number {
  return (
    spareMemtables * config.storage.writeBufferBytes + config.snapshots.chunkBytes + (swarm.space?.valueBytes ?? 0)
  );
}

/** Describes a rule that does not hold. Undefined if all do. */
export function findWrongWait(cluster: StoppedCluster): string | undefined {
  const { map, operations, fitting } = cluster;
  const short = shortGroups(cluster);
  for (const group of short) {
    const { id } = group;
    const listed = operations.waiting?.filter(({ partitions }) => partitions.includes(id)) ?? [];
    const reported = `the operations say ${JSON.stringify(listed.map(({ cause, detail }) => `${cause}: ${detail}`))}`;
    if (fitting !== undefined) return `partition ${id} is not rebuilt, although it fitted on ${fitting}; ${reported}`;
    const candidates = takersOf(cluster).filter((node) => !holds(group, node));
    const able = candidates.find((node) => canClearlyTake(cluster, node, group));
    if (able !== undefined) {
      const sizes = `${sizeOf(cluster, id)} bytes, and ${able.nodeId} has ${able.disk.usage.freeBytes()} free`;
      return `partition ${id} lacks a replica, although it takes ${sizes}; ${reported}`;
    }
    if (candidates.length > 0 && !listed.some((change) => namesShortage(cluster, change, candidates))) {
      return `no node is named with the space that it lacks for partition ${id}; ${reported}`;
    }
  }
  if (short.length > 0 || !cluster.hasGrown || cluster.simulation.swarm.zoned) return undefined;
  if (operations.waiting?.some((change) => namesShortage(cluster, change, takersOf(cluster))) === true)
    return undefined;
  const groups = allGroups(map).map(({ id, replicas }) => ({
    id,
    leader: '',
    hosts: replicas.map((one) => one.nodeId),
  }));
  const members = map.nodes.filter(({ standing }) => standing === 'up');
  const imbalance = replicaImbalance(groups, new Map(members.map(({ nodeId, weight }) => [nodeId, weight])));
  return imbalance && `${imbalance}, and no node is named with the space that it lacks`;
}

export function shortGroups(cluster: Pick<StoppedCluster, 'simulation' | 'map'>): readonly PartitionDescriptor[] {
  const takers = takersOf(cluster);
  const { map } = cluster;
  return allGroups(map).filter((group) => takers.filter((node) => holds(group, node)).length < map.replicationFactor);
}

/** The members that run and do not drain. */
export function takersOf({ simulation, map }: Pick<StoppedCluster, 'simulation' | 'map'>): readonly SimNode[] {
  return simulation.nodes.filter((node) => node.state() === 'up' && map.node(node.nodeId)?.standing === 'up');
}

function holds({ replicas }: PartitionDescriptor, node: SimNode): boolean {
  return replicas.some(({ nodeId }) => nodeId === node.nodeId);
}

function canClearlyTake(cluster: StoppedCluster, node: SimNode, group: PartitionDescriptor): boolean {
  const { simulation, map, operations } = cluster;
  const zone = zoneOf(simulation.swarm, node.nodeId);
  const beside = takersOf(cluster).filter((one) => holds(group, one) && zoneOf(simulation.swarm, one.nodeId) === zone);
  if (zone !== undefined && 2 * (beside.length + 1) > map.replicationFactor) return false;
  const arriving = operations.operations
    .filter(({ from, to }) => to.includes(node.nodeId) && !from.includes(node.nodeId))
    .map(({ partition }) => partition);
  return node.disk.usage.freeBytes() >= clearlyEnoughBytes(cluster, [...new Set([group.id, ...arriving])]);
}

function clearlyEnoughBytes(cluster: StoppedCluster, partitions: readonly PartitionId[]): number {
  const { diskFreeBytesMin, diskFreeBytesMargin } = cluster.simulation.world.config.storage;
  const copiesBytes = partitions.reduce((sum, id) => sum + estimateFactor * sizeOf(cluster, id), 0);
  return diskFreeBytesMin + diskFreeBytesMargin + slackBytes(cluster.simulation) + copiesBytes;
}

/** The size of the group's largest replica. */
function sizeOf({ simulation }: StoppedCluster, id: PartitionId): number {
  return Math.max(...simulation.nodes.map(({ disk }) => disk.usage.storedBytesOf(id)));
}

function namesShortage(cluster: StoppedCluster, { cause, detail }: WaitingChange, nodes: readonly SimNode[]): boolean {
  const missingMiB = Number(/(\d+(?:\.\d+)?) MiB/.exec(detail)?.[1] ?? 0);
  const all = allGroups(cluster.map).map(({ id }) => id);
  const isPlausible = missingMiB > 0 && missingMiB <= Math.ceil(clearlyEnoughBytes(cluster, all) / MiB);
  const words = detail.split(/\W+/);
  return cause === 'disk_space' && isPlausible && nodes.some(({ nodeId }) => words.includes(nodeId));
}
