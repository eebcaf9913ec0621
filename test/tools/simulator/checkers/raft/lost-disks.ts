/** Checks that a group tolerates a wiped node, and that the directory agrees with the group. */
import type { ReplicaId } from '../../../../../src/core/raft/types.ts';
import type { NodeId, ReplicaDescriptor } from '../../../../../src/core/ports/ids.ts';
import { entryName } from './entries.ts';
import type { KnownConfiguration } from './known-configuration.ts';
import type { PartitionRecord } from './partition-record.ts';
import type { ReplicaRecord } from './replica-record.ts';

/**
 * Whether every configuration that may become active keeps a majority without this node. It must also have no other
 * wiped member, so that it does not matter which member a pending change promotes next.
 */
export function toleratesLoss(partition: PartitionRecord, nodeId: NodeId): boolean {
  return possibleConfigurations(partition).every(
    (configuration) =>
      configuration.members.every((member) => !member.gone || member.nodeId === nodeId) &&
      configuration.isQuorum((voter) => !voter.gone && voter.nodeId !== nodeId),
  );
}

/** The newest committed configuration, and the uncommitted ones in any log that may follow it. */
export function possibleConfigurations(partition: PartitionRecord): readonly KnownConfiguration[] {
  const { committedConfiguration, roster } = partition;
  const possible = new Set([committedConfiguration]);
  for (const { gone, lastEntry } of roster.all()) {
    let next: KnownConfiguration | undefined = gone ? undefined : roster.activeAt(lastEntry);
    for (; next !== undefined && next.index > committedConfiguration.index; next = next.previous) possible.add(next);
  }
  return [...possible];
}

/** The directory is never ahead of a group: it lists only the voters of a committed, non-joint configuration. */
export function checkListed(partition: PartitionRecord, replicas: readonly ReplicaDescriptor[]): void {
  const { committedConfiguration } = partition;
  const listed = describe(replicas);
  for (let at: KnownConfiguration | undefined = committedConfiguration; at !== undefined; at = at.previous) {
    const { voters, hosts } = at.content;
    if (at.isJoint) continue;
    if (describe(voters.map((replicaId) => ({ replicaId, nodeId: hosts.get(replicaId) ?? '' }))) === listed) return;
  }
  const committed = `the newest that it has committed is ${entryName(committedConfiguration)}, ${committedConfiguration.description}`;
  partition.fail('directory', `the directory has the members ${listed}, which the group never committed: ${committed}`);
}

/** A removed node hosts no replica. It receives no messages, so such a replica would never learn of its removal. */
export function checkRetired(partition: PartitionRecord, nodeId: NodeId): void {
  for (const replica of partition.roster.all()) {
    if (replica.nodeId !== nodeId || replica.starts === 0 || isEnded(replica)) continue;
    partition.fail('directory', `${nodeId} was removed, but still hosts ${replica.name}`);
  }
}

/** A rejoined node has started with only `present`. Any other replica on it must have had no durable data. */
export function checkPresent(partition: PartitionRecord, nodeId: NodeId, present: ReplicaId | undefined): void {
  for (const replica of partition.roster.all()) {
    if (replica.nodeId !== nodeId || replica.starts === 0 || isEnded(replica) || replica.replicaId === present)
      continue;
    if (replica.isStored) partition.fail('durable log', `${replica.name} is not on the disk of ${nodeId} any more`);
    replica.unstored = true;
  }
}

function isEnded({ gone, leaving, unstored }: ReplicaRecord): boolean {
  return gone || leaving || unstored;
}

function describe(replicas: readonly { readonly replicaId: number; readonly nodeId: string }[]): string {
  return replicas
    .map(({ replicaId, nodeId }) => `${replicaId} on ${nodeId}`)
    .toSorted()
    .join(', ');
}
