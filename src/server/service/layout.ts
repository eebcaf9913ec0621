/**
 * The partitions as this node knew them when a request was planned. A split can make that plan wrong at any time. The
 * partitions then refuse its steps (`Moved`), and the request is planned again.
 */
import { keyHash } from '../../core/kv/key-hash.ts';
import type { PartitionDescriptor } from '../../cluster/map/descriptors.ts';
import type { PartitionMap } from '../../cluster/map/partition-map.ts';
import type { WholeRange } from '../../cluster/replica/lineage.ts';
import type { PartitionId } from '../../core/ports/ids.ts';

export interface Layout extends Pick<PartitionMap, 'partitions' | 'partition'> {
  readonly ownerOf: (key: Uint8Array) => PartitionId;
}

export function layoutOf(map: PartitionMap): Layout {
  return {
    partitions: map.partitions,
    partition: (id) => map.partition(id),
    ownerOf: (key) => map.partitionOf(keyHash(key)).id,
  };
}

const unsplit: WholeRange = {};

/** Spread it into a request for all keys of the partition. */
export function wholeRangeOf(layout: Layout, partition: number): WholeRange {
  const splits = layout.partition(partition as PartitionId)?.splits;
  return splits === undefined ? unsplit : { splits };
}

/** Partitions are never merged, so a newer layout has more of them. */
export function hasSplitSince(earlier: Layout, now: Layout): boolean {
  return now.partitions.length > earlier.partitions.length;
}

/** The partitions of the bootstrap map, by range. Each still starts at the same hash. */
export function bootstrapPartitions({ partitions }: Pick<Layout, 'partitions'>): readonly PartitionDescriptor[] {
  return partitions.filter(({ parent }) => parent === undefined);
}

/** The partitions, followed by all that were split from them. */
export function withDescendants(layout: Layout, partitions: readonly number[]): readonly number[] {
  const found = new Set(partitions);
  // A child's range follows the start of its parent's, so one pass finds all generations.
  for (const { id, parent } of layout.partitions) if (parent !== undefined && found.has(parent)) found.add(id);
  return [...found];
}
