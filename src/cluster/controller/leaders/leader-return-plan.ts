/** Decides which leaders outside `placement.leaderZones` can return, and to which nodes. */
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import type { PartitionStatus } from '../../admin/status-types.ts';
import { metadataStatus, partitionStatuses, type StatusReports } from '../../admin/status.ts';
import type { PartitionMap } from '../../map/partition-map.ts';
import { planLeaderTransfers, type LedPartition } from '../../planner/leaders.ts';

export interface LeaderSurvey {
  /** The groups that have a leader, including the metadata group. */
  readonly groups: readonly (PartitionStatus & { readonly leader: NodeId })[];
  readonly reports: StatusReports;
}

export function surveyOf(map: PartitionMap, reports: StatusReports): LeaderSurvey {
  const all = [metadataStatus(map, reports), ...partitionStatuses(map, reports)];
  const groups = all.flatMap(({ leader, ...group }) => (leader === null ? [] : { ...group, leader }));
  return { groups, reports };
}

/**
 * Whether the node has, in `latest`, stored and applied all that was committed in `first`. Every group counts, because
 * a node with a stalled disk looks current in those that are idle. A quarantined replica says nothing about its node.
 */
export function hasCaughtUp(nodeId: NodeId, { first, latest }: Record<'first' | 'latest', LeaderSurvey>): boolean {
  const committed = new Map(first.groups.map(({ id, commitIndex }) => [id, commitIndex]));
  const applied = new Map(latest.reports.get(nodeId)?.map(({ partition, appliedIndex }) => [partition, appliedIndex]));
  return latest.groups.every(({ id, replicas }) => {
    const replica = replicas.find((one) => one.nodeId === nodeId);
    if (replica === undefined || !isWorkingVoter(replica)) return true;
    return Math.min(replica.matchIndex, applied.get(id) ?? 0) >= (committed.get(id) ?? 0);
  });
}

export function isWorkingVoter({ state, role }: PartitionStatus['replicas'][number]): boolean {
  return state === 'ok' && role !== 'learner';
}

export interface ReturnChoice {
  readonly id: PartitionId;
  readonly leader: NodeId;
  /** The nodes that may take over. If there is none, the leader stays. */
  readonly transferees: readonly NodeId[];
}

/** Gives the leaders to the nodes that lead least. */
export function spreadReturns(choices: readonly ReturnChoice[]): ReadonlyMap<PartitionId, NodeId> {
  const partitions = choices.map(({ id, leader, transferees }): LedPartition => {
    return { id, leader, replicas: transferees.length > 0 ? transferees : [leader] };
  });
  return planLeaderTransfers({ partitions, mayLead: new Set(partitions.flatMap(({ replicas }) => replicas)) });
}

/** Gives the leaders to the node that leads most. */
export function gatherReturns(choices: readonly ReturnChoice[]): ReadonlyMap<PartitionId, NodeId> {
  const leads = (nodeId: NodeId): number => choices.filter(({ leader }) => leader === nodeId).length;
  const nodes = new Set(choices.flatMap(({ transferees }) => transferees));
  const ranked = [...nodes].toSorted((one, other) => leads(other) - leads(one));
  const plan = new Map<PartitionId, NodeId>();
  for (const { id, transferees } of choices) {
    const to = ranked.find((nodeId) => transferees.includes(nodeId));
    if (to !== undefined) plan.set(id, to);
  }
  return plan;
}
