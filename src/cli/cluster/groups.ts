/** The Raft groups on which a cluster depends: its partitions and the metadata group. */
import { votersOf } from '../../base/status-layout.ts';
import { describeOutage } from '../../base/survival.ts';
import type { PartitionStatus, StoreStatus } from '../../client/connect.ts';

export function groupsOf({ partitions, metadata }: StoreStatus): readonly PartitionStatus[] {
  return metadata === undefined ? partitions : [...partitions, metadata];
}

/** For example "2 of 6 partitions and the metadata group". Undefined if no group matches. */
export function describeGroups(
  { partitions, metadata }: StoreStatus,
  matches: (group: PartitionStatus) => boolean,
): string | undefined {
  const matching = {
    partitions: partitions.filter(matches).length,
    metadata: metadata !== undefined && matches(metadata),
  };
  return describeOutage(matching, partitions.length);
}

export function lacksVoter(group: PartitionStatus): boolean {
  const { voters, outgoing = [], healthy } = votersOf(group);
  return [...voters, ...outgoing].some((nodeId) => !healthy.includes(nodeId));
}
