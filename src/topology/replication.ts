/** The supported replication factors. An even number of replicas tolerates no more failures than one fewer. */
export const replicationFactors: readonly number[] = [1, 3, 5, 7];

export function isReplicationFactor(value: unknown): value is number {
  return typeof value === 'number' && replicationFactors.includes(value);
}

/** The factor that `auto` stands for, once the cluster has that many nodes. */
export const autoFactor = 3;

/** The replicas per partition with which these initial members begin. */
export function initialFactor(bootstrap: {
  readonly replicationFactor: number | 'auto';
  readonly nodes: readonly unknown[];
}): number {
  if (bootstrap.replicationFactor !== 'auto') return bootstrap.replicationFactor;
  return bootstrap.nodes.length < autoFactor ? 1 : autoFactor;
}

/** More partitions would make a node host thousands of groups. Marks and cursors are sized for this many. */
export const partitionsMax = 4096;

/** Names a Raft group in a message. The API lists the metadata group as partition 0. */
export function nameGroup(partition: number): string {
  return partition === 0 ? 'the metadata group' : `partition ${partition}`;
}

/** For a node's message, which may use the number. */
export function withGroupName(message: string): string {
  return message.replaceAll(/\bpartition 0\b/g, nameGroup(0));
}
