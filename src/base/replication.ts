/** The supported replication factors. An even number of replicas tolerates no more failures than one fewer. */
export const replicationFactors: readonly number[] = [1, 3, 5, 7];

export function isReplicationFactor(value: unknown): value is number {
  return typeof value === 'number' && replicationFactors.includes(value);
}

/** More partitions would make a node host thousands of groups. Marks and cursors are sized for this many. */
export const partitionsMax = 4096;
