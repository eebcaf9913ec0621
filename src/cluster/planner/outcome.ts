/** Turns a draft into moves, and computes a lower bound on their number. */
import type { NodeId } from '../../core/ports/ids.ts';
import type { PlannedReplicaMove } from './types.ts';
import type { Draft, DraftPartition, NodeIndex } from './draft.ts';

/** The moves from the partition's current placement to the planned one. Leaving nodes are replaced first. */
export function changesOf(draft: Draft, partition: DraftPartition): readonly PlannedReplicaMove[] {
  const { id, before, holders, leaving } = partition;
  if (gathersMajority(draft, partition)) return [];
  const arriving = draft.namesOf(holders.filter((node) => !before.includes(node)));
  const kept = remaining(draft, partition);
  const drained = leaving.filter((nodeId) => !kept.includes(nodeId));
  const departing = [...drained, ...draft.namesOf(before.filter((node) => !holders.includes(node)))];
  const wasCrowded = arriving.length > 0 && draft.mostOnOneHost(draft.namesOf(before)) > draft.perHostMax;
  const spreadsZones = draft.dependsOnZone(before) && !draft.dependsOnZone(holders);
  return Array.from({ length: Math.max(arriving.length, departing.length) }, (_, i) => {
    const [from, to] = [departing[i], arriving[i]];
    const isRepair = from === undefined || to === undefined || wasCrowded || spreadsZones;
    return { partition: id, from, to, reason: i < drained.length ? 'drain' : isRepair ? 'repair' : 'balance' };
  });
}

/** The leaving replicas that must stay for now, because no node can replace them. Those on a full host go first. */
export function remaining(draft: Draft, { holders, leaving }: DraftPartition): readonly NodeId[] {
  const kept: NodeId[] = [];
  const isOnFullHost = (nodeId: NodeId): boolean =>
    [...draft.namesOf(holders), ...kept].filter((other) => draft.hostOf(other) === draft.hostOf(nodeId)).length >=
    draft.perHostMax;
  while (kept.length < leaving.length && holders.length + kept.length < draft.replicationFactor) {
    const candidates = leaving.filter((nodeId) => !kept.includes(nodeId));
    kept.push(candidates.findLast((nodeId) => !isOnFullHost(nodeId)) ?? (candidates.at(-1) as NodeId));
  }
  return kept;
}

/**
 * Whether the draft would give one host a majority that no host has now. That can happen when a group changes its size
 * while a host is unavailable. The group then waits.
 */
export function gathersMajority(draft: Draft, partition: DraftPartition): boolean {
  if (draft.perHostMax === Infinity) return false;
  const hasMajority = (nodeIds: readonly NodeId[]): boolean => 2 * draft.mostOnOneHost(nodeIds) > nodeIds.length;
  const now = [...draft.namesOf(partition.before), ...partition.leaving];
  const planned = [...draft.namesOf(partition.holders), ...remaining(draft, partition)];
  return now.length > 0 && hasMajority(planned) && !hasMajority(now);
}

export function isArrival({ to }: PlannedReplicaMove): boolean {
  return to !== undefined;
}

/** A lower bound on the new replicas of any plan that achieves as much as this one. See `Plan.ideal`. */
export function leastArrivals(draft: Draft, balanced: boolean): number {
  let missing = 0;
  let superfluous = 0;
  for (const { before, holders } of draft.partitions) {
    missing += Math.max(0, holders.length - before.length);
    superfluous += Math.max(0, before.length - holders.length);
  }
  if (!balanced) return missing;
  let lacking = 0;
  let exceeding = 0;
  for (const node of draft.takers) {
    const { least, most } = finalLoadOf(draft, node);
    lacking += Math.max(0, least - draft.loadBefore(node));
    exceeding += Math.max(0, draft.loadBefore(node) - most);
  }
  return Math.max(missing, lacking, missing + exceeding - superfluous);
}

/** The node's final load in any equally good plan: its rounded quota, or its planned load if labels prevent that. */
function finalLoadOf(draft: Draft, node: NodeIndex): { readonly least: number; readonly most: number } {
  const load = draft.load(node);
  const quota = draft.quotaOf(node);
  return load >= quota.least && load <= quota.most ? quota : { least: load, most: load };
}
