/** Selects the partitions in which a watch starts. */
import { keyHash, throughTag } from '../../../core/kv/key-hash.ts';
import { rootOf, type PartitionMap } from '../../../cluster/map/partition-map.ts';
import type { KvOutcome } from '../../../cluster/routing/requests.ts';
import { containsHash } from '../../../core/kv/range-record.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import { bootstrapPartitions } from '../layout.ts';
import type { Positions, WatchTarget } from './cursor.ts';

/** The hash of all watched keys, if the watch follows only its partition. */
export function soleHashOf({ type, bytes }: WatchTarget, byTag: boolean): number | undefined {
  return type === 'key' || (byTag && throughTag(bytes) !== undefined) ? keyHash(bytes) : undefined;
}

export function currentPartitions(map: PartitionMap, hash: number | undefined): readonly PartitionId[] {
  return hash === undefined ? map.partitions.map(({ id }) => id) : [map.partitionOf(hash).id];
}

/**
 * Whether a watch can continue in the partitions of a cursor. They may be from before a split, or from after one that
 * this node does not know yet. Safety: the client controls the cursor, so it must not name the metadata group.
 */
export function canResumeIn(map: PartitionMap, positions: Positions, hash: number | undefined): boolean {
  const roots = bootstrapPartitions(map).map(({ id }) => id);
  const needed = hash === undefined ? roots : [rootOf(map, map.partitionOf(hash).id)];
  const children = [...positions.keys()].filter((id) => id > roots.length);
  if (hash !== undefined && children.length > 0) return positions.size === 1;
  return positions.size === needed.length + children.length && needed.every((id) => positions.has(id));
}

/**
 * The leaders' positions for a new watch. Safety: a partition that has been split names its children, which this node
 * may not know. The watch starts in those too, or instead if one of them has its only hash.
 */
export async function startingPoints(
  partitions: readonly PartitionId[],
  hash: number | undefined,
  ask: (partition: PartitionId) => Promise<KvOutcome>,
): Promise<ReadonlyMap<PartitionId, KvOutcome>> {
  const points = new Map<PartitionId, KvOutcome>();
  for (let next = partitions; next.length > 0;) {
    const outcomes = await Promise.all(next.map(ask));
    if (hash !== undefined) points.clear();
    for (const [at, partition] of next.entries()) points.set(partition, outcomes[at] as KvOutcome);
    next = outcomes
      .flatMap((outcome) => (outcome.type === 'point' ? (outcome.lineage?.children ?? []) : []))
      .filter((child) => hash === undefined || containsHash(child, hash))
      .map(({ partition }) => partition as PartitionId)
      .filter((partition) => !points.has(partition));
  }
  return points;
}
