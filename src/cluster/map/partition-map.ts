/** Which partition owns a hash, and which nodes hold the partition. */
import { assert } from '../../base/assert.ts';
import { initialFactor } from '../../topology/replication.ts';
import type { BootstrapConfig } from '../../config/config.ts';
import type { ReplicaId } from '../../core/raft/types.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import { metadataPartition, type NodeStanding } from './records.ts';
import { beginsBelowAutoFactor, bootstrapProblems } from './bootstrap-list.ts';
import { textHash } from '../../core/kv/key-hash.ts';
import { balanceLeaders, balanceReplicas } from '../placement/placement.ts';
import { buildRing, compareText, replicasFor } from '../placement/ring.ts';
import type { NodeDescriptor, PartitionDescriptor } from './descriptors.ts';

const hashSpace = 0x1_0000_0000;
/** Ring points per initial member. Part of version 1 of the bootstrap list, so it must never change. */
const bootstrapVirtualNodes = 64;

export interface MapNode extends NodeDescriptor {
  /** The node's relative share of replicas. Greater than 0. */
  readonly weight: number;
  readonly standing: NodeStanding;
}

export interface PartitionMap {
  /** Increases with every change of the map. */
  readonly epoch: number;
  /** The target number of replicas. While a change is in progress, a group has more or fewer. */
  readonly replicationFactor: number;
  /** The factor is 1, was not chosen, and rises at the third node: see `controller/members/auto-factor.ts`. */
  readonly awaitsThirdNode?: boolean;
  /** Sorted by node id. Includes removed nodes. */
  readonly nodes: readonly MapNode[];
  /** The data partitions, sorted by range. */
  readonly partitions: readonly PartitionDescriptor[];
  /** The children that are still being filled. They are placed like any group, but own no hashes yet. */
  readonly forming: readonly PartitionDescriptor[];
  /** The metadata group, which holds no user keys. */
  readonly metadata: PartitionDescriptor;
  /** The owner of `hash` (0 to 2^32 - 1), found by binary search. */
  partitionOf(hash: number): PartitionDescriptor;
  /** Also finds the metadata group and forming children. */
  partition(id: PartitionId): PartitionDescriptor | undefined;
  node(nodeId: NodeId): MapNode | undefined;
}

/** All nodes except removed ones. */
export function memberNodes({ nodes }: Pick<PartitionMap, 'nodes'>): readonly MapNode[] {
  return nodes.filter(({ standing }) => standing !== 'removed');
}

/** Changes with the members' addresses and standings, and unlike the epoch not with every move of a replica. */
export function membersDigest(map: Pick<PartitionMap, 'nodes'>): string {
  const lines = memberNodes(map).map(({ nodeId, http, standing }) => `${nodeId} ${http} ${standing}`);
  return textHash(lines.join('\n')).toString(16);
}

/** Every Raft group, with the metadata group first. */
export function allGroups(
  map: Pick<PartitionMap, 'metadata' | 'partitions' | 'forming'>,
): readonly PartitionDescriptor[] {
  return [map.metadata, ...map.partitions, ...map.forming];
}

/** The partition of the bootstrap map that this one descends from, or is. Every version of the map agrees on it. */
export function rootOf(map: Pick<PartitionMap, 'partition'>, id: PartitionId): PartitionId {
  const parent = map.partition(id)?.parent;
  return parent === undefined ? id : rootOf(map, parent);
}

/** The groups, including the metadata group, that lack replicas although enough nodes are up to hold more. */
export function lackingReplicas(map: PartitionMap): readonly PartitionId[] {
  const holders = map.nodes.filter(({ standing }) => standing === 'up').length;
  const wanted = Math.min(map.replicationFactor, holders);
  return allGroups(map).flatMap(({ id, replicas }) => (replicas.length < wanted ? [id] : []));
}

/** The groups whose only replica is on this node. */
export function onlyCopiesOn(map: PartitionMap, nodeId: NodeId): readonly PartitionId[] {
  return allGroups(map).flatMap(({ id, replicas }) =>
    replicas.length === 1 && replicas[0]?.nodeId === nodeId ? [id] : [],
  );
}

/**
 * Computes the initial map from a bootstrap list. The result must be the same on every node and in every version.
 * Throws a RangeError that lists all problems of an invalid list.
 */
export function buildPartitionMap(bootstrap: BootstrapConfig): PartitionMap {
  const problems = bootstrapProblems(bootstrap);
  if (problems.length > 0) throw new RangeError(`bootstrap: ${problems.join('; ')}`);
  const nodes = bootstrap.nodes
    .map(({ nodeId, http, peer, labels }): MapNode => {
      return { nodeId: nodeId as NodeId, http, peer, labels: labels ?? {}, weight: 1, standing: 'up' };
    })
    .toSorted((a, b) => compareText(a.nodeId, b.nodeId));
  const ring = buildRing(
    nodes.map(({ nodeId, labels }) => ({ nodeId, labels, weight: 1 })),
    bootstrapVirtualNodes,
  );
  const replicationFactor = initialFactor(bootstrap);
  const count = bootstrap.partitions === 'auto' ? 1 : bootstrap.partitions;
  const ids = Array.from({ length: count }, (_, i) => (i + 1) as PartitionId);
  const proposed = ids.map((id) => replicasFor(ring, textHash(`partition ${id}`), replicationFactor));
  const placements = balanceReplicas(proposed, ring.nodes).map((replicas) => replicas.map(({ nodeId }) => nodeId));
  const leaders = balanceLeaders(placements);
  const partitions = ids.map((id, i) => ({
    id,
    from: rangeStart(i, count),
    to: rangeStart(i + 1, count) - 1,
    epoch: 1,
    generation: 1,
    replicas: (placements[i] ?? []).map((nodeId, r) => ({ replicaId: (r + 1) as ReplicaId, nodeId })),
    preferredLeader: leaders[i] as NodeId,
  }));
  const metadataNodes = replicasFor(ring, textHash(`partition ${metadataPartition}`), replicationFactor);
  const metadata: PartitionDescriptor = {
    id: metadataPartition,
    from: 0,
    to: 0,
    epoch: 1,
    generation: 1,
    replicas: metadataNodes.map(({ nodeId }, r) => ({ replicaId: (r + 1) as ReplicaId, nodeId })),
    preferredLeader: metadataNodes[0]?.nodeId as NodeId,
  };
  const map = createPartitionMap({ epoch: 1, replicationFactor, nodes, partitions, metadata });
  return beginsBelowAutoFactor(bootstrap) ? { ...map, awaitsThirdNode: true } : map;
}

/** The start of the i-th of `count` equal ranges. Exact, because i * 2^32 stays below 2^53. */
function rangeStart(i: number, count: number): number {
  return Math.floor((i * hashSpace) / count);
}

export type MapContent = Pick<PartitionMap, 'epoch' | 'replicationFactor' | 'nodes' | 'partitions' | 'metadata'> &
  Partial<Pick<PartitionMap, 'forming'>>;

/** Indexes a map's content. Its ranges must cover the hash space without gap or overlap. */
export function createPartitionMap({
  epoch,
  replicationFactor,
  nodes,
  partitions,
  forming = [],
  metadata,
}: MapContent): PartitionMap {
  let next = 0;
  for (const { id, from, to } of partitions) {
    assert(from === next && to >= from, () => `partition ${id} owns [${from}, ${to}], expected to begin at ${next}`);
    next = to + 1;
  }
  assert(next === hashSpace, () => `the partitions end at ${next - 1}`);
  const starts = Uint32Array.from(partitions, ({ from }) => from);
  const byId = new Map([metadata, ...partitions, ...forming].map((partition) => [partition.id, partition]));
  const nodesById = new Map(nodes.map((node) => [node.nodeId, node]));
  assert(byId.size === partitions.length + forming.length + 1, 'a partition id is used twice');
  return {
    epoch,
    replicationFactor,
    nodes,
    partitions,
    forming,
    metadata,
    partitionOf: (hash) => partitions[lastAtOrBefore(starts, hash)] as PartitionDescriptor,
    partition: (id) => byId.get(id),
    node: (nodeId) => nodesById.get(nodeId),
  };
}

/** Binary search. `starts[0]` is 0, so it always finds a range. */
function lastAtOrBefore(starts: Uint32Array, hash: number): number {
  let low = 0;
  let high = starts.length - 1;
  while (low < high) {
    const middle = (low + high + 1) >>> 1;
    if ((starts[middle] as number) <= hash) low = middle;
    else high = middle - 1;
  }
  return low;
}
