/** The Raft groups on which a cluster depends: its partitions and the metadata group. */
import { outOfSync, votersOf } from '../../topology/status-layout.ts';
import { describeOutage } from '../../topology/survival.ts';
import type { PartitionStatus } from '../../client/connect.ts';
import type { FullStatus } from './read-status.ts';

export function groupsOf({ partitions, metadata }: FullStatus): readonly PartitionStatus[] {
  return [...partitions, metadata];
}

/** For example "2 of 6 partitions and the metadata group". Undefined if no group matches. */
export function describeGroups(
  { partitions, metadata }: FullStatus,
  matches: (group: PartitionStatus) => boolean,
): string | undefined {
  const matching = { partitions: partitions.filter(matches).length, metadata: matches(metadata) };
  return describeOutage(matching, partitions.length);
}

/** For example "n3 is out of sync in 2 of 6 partitions". Undefined if every running voter is in sync. */
export function describeOutOfSync(status: FullStatus): string | undefined {
  const nodes = [...new Set(groupsOf(status).flatMap(outOfSync))].sort();
  const groups = describeGroups(status, (group) => outOfSync(group).length > 0);
  return groups && `${nodes.join(', ')} ${nodes.length === 1 ? 'is' : 'are'} out of sync in ${groups}`;
}

export function lacksVoter(group: PartitionStatus): boolean {
  const { voters, outgoing = [], healthy } = votersOf(group);
  return [...voters, ...outgoing].some((nodeId) => !healthy.includes(nodeId));
}
