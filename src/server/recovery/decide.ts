/** Derives the recovery decision from the surveys of all survivors. Pure, so every survivor gets the same result. */
import { createHash } from 'node:crypto';
import { LiveMap } from '../../cluster/map/live-map.ts';
import { allGroups, memberNodes } from '../../cluster/map/partition-map.ts';
import type { MapChange } from '../../cluster/map/records.ts';
import { compareText } from '../../cluster/placement/ring.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import { recoveredMetadataOf, type RecoveredMetadata, type LostNode } from './recovered-metadata.ts';
import {
  addUnrecordedSplits,
  recoveredSplitsOf,
  withUnstartedReplicas,
  type RecoveredSplits,
} from './recovered-splits.ts';
import { mapOfBootstrap, type SurvivorInventory } from './survey.ts';
import { verdictOf, type RecoveredReplica, type RecoveryDecision } from './verdicts.ts';

export interface ClusterRecoveryPlan extends RecoveredSplits {
  /** A hash of the decision, by which the operator confirms that all survivors agree. */
  readonly name: string;
  readonly lost: readonly LostNode[];
  /** The metadata group first. */
  readonly verdicts: readonly RecoveryDecision[];
  readonly beginnings: readonly RecoveredReplica[];
  /** The metadata writes, if the metadata group is recovered too. */
  readonly directory: RecoveredMetadata | undefined;
  /** The newest known partition map, including those writes. */
  readonly map: MapChange;
}

export type Decided =
  | ({ readonly type: 'decided' } & ClusterRecoveryPlan)
  /** One line each. */
  | { readonly type: 'refused'; readonly problems: readonly string[] };

export function decide(unsorted: readonly SurvivorInventory[], names: readonly NodeId[]): Decided {
  const surveys = unsorted.toSorted((a, b) => compareText(a.nodeId, b.nodeId));
  const [first] = surveys;
  if (first === undefined) return { type: 'refused', problems: ['no plan of a surviving node was supplied'] };
  const foreign = surveys.filter(({ clusterId, founding }) => {
    return clusterId !== first.clusterId || founding !== first.founding;
  });
  if (foreign.length > 0) {
    const problems = foreign.map(
      ({ nodeId, clusterId }) => `${nodeId} belongs to cluster ${clusterId}, ${first.nodeId} to ${first.clusterId}`,
    );
    return { type: 'refused', problems };
  }
  const map = newestMap(surveys);
  const problems = nodeProblems(map, surveys, names);
  if (problems.length > 0) return { type: 'refused', problems };
  const lost = [...new Set(names)].toSorted().map((nodeId) => ({ nodeId, stay: lastMembership(map, surveys, nodeId) }));
  const verdicts = verdictsOf(
    map,
    surveys.map((survey) => withUnstartedReplicas(survey, map)),
    new Set(names),
  );
  const beginnings = verdicts.flatMap((verdict) => ('beginning' in verdict ? [verdict.beginning] : []));
  const splits = recoveredSplitsOf(map, verdicts);
  const directory = recoveredMetadataOf({ map, verdicts, lost });
  if (directory !== undefined) map.merge(directory.change);
  const name = createHash('sha256')
    .update(JSON.stringify([lost, beginnings.map(({ configuration: _, ...rest }) => rest), map.changesSince(0)]))
    .update(Buffer.concat([...splits.entries.values()].map(({ body }) => body)))
    .digest('hex')
    .slice(0, 8);
  return { type: 'decided', name, lost, verdicts, beginnings, directory, map: map.changesSince(0), ...splits };
}

function newestMap(surveys: readonly SurvivorInventory[]): LiveMap {
  const map = new LiveMap(mapOfBootstrap(surveys[0]?.founding ?? ''));
  for (const survey of surveys) map.merge(survey.map);
  addUnrecordedSplits(map, surveys);
  return map;
}

/**
 * Safety: every member must be either surveyed or declared lost. Otherwise a partition could still have a majority on
 * nodes that were not examined, and would run twice. A joining node is exempt because it holds no data.
 */
function nodeProblems(
  map: LiveMap,
  surveys: readonly SurvivorInventory[],
  names: readonly NodeId[],
): readonly string[] {
  const problems: string[] = [];
  const surveyed = surveys.map(({ nodeId }) => nodeId);
  const members = memberNodes(map);
  const isMember = (nodeId: NodeId): boolean => members.some((member) => member.nodeId === nodeId);
  if (names.length === 0) problems.push('no node is named as lost');
  for (const nodeId of new Set(surveyed)) {
    if (surveyed.filter((other) => other === nodeId).length > 1) problems.push(`there are two plans for ${nodeId}`);
    if (!isMember(nodeId)) problems.push(`${nodeId} is no longer a member of the cluster, so its data cannot be used`);
    if (names.includes(nodeId)) problems.push(`${nodeId} is named as lost, but its data was supplied`);
  }
  for (const nodeId of new Set(names)) {
    if (!isMember(nodeId)) problems.push(`${nodeId} is named as lost, but is not a member of the cluster`);
  }
  for (const { nodeId, standing } of members) {
    if (standing === 'joining' || surveyed.includes(nodeId) || names.includes(nodeId)) continue;
    problems.push(
      `${nodeId} is a member, but is not named as lost and has no plan: add it to --lost, or run --plan <file> on ` +
        'it and pass that file to --plans',
    );
  }
  return problems;
}

function lastMembership(map: LiveMap, surveys: readonly SurvivorInventory[], nodeId: NodeId): number {
  const seen = surveys.flatMap((survey) => survey.seen.filter((one) => one.nodeId === nodeId));
  return Math.max(map.membershipOf(nodeId), ...seen.map(({ stay }) => stay));
}

function verdictsOf(
  map: LiveMap,
  surveys: readonly SurvivorInventory[],
  lost: ReadonlySet<NodeId>,
): readonly RecoveryDecision[] {
  const recoveriesByNode = new Map<NodeId, number>();
  return allGroups(map).map((partition) => {
    const verdict = verdictOf({ surveys, lost, partition, recoveriesByNode });
    if ('beginning' in verdict) {
      const { nodeId } = verdict.beginning;
      recoveriesByNode.set(nodeId, (recoveriesByNode.get(nodeId) ?? 0) + 1);
    }
    return verdict;
  });
}
