/** The plan that an operator sees: with the receivers that have the space, and a warning for each that lacks it. */
import { nameGroups } from '../../../api/texts/waiting-text.ts';
import type { NodeId } from '../../../core/ports/ids.ts';
import type { Plan, PlannedReplicaMove } from '../../planner/types.ts';
import {
  placementOf,
  planFor,
  targetsOf,
  type Cluster,
  type PlanOptions,
  type PlacementTarget,
} from '../moves/placements.ts';
import { lacksSpace } from '../block-reasons.ts';
import { DiskBudget } from './disk-budget.ts';
import { fitTargets } from './fitting.ts';

export function fittedPlan(cluster: Cluster, options: PlanOptions): Plan {
  const plan = planFor(cluster, options);
  if (cluster.disks === undefined) return plan;
  const planned = targetsOf(cluster, plan);
  const budget = new DiskBudget(cluster, cluster.disks);
  const { targets, waiting, missingBytes } = fitTargets(planned, { cluster, budget, change: options });
  const redirected = new Map(targets);
  for (const target of planned) {
    const { partition } = target;
    if (targets.get(partition) === target || waiting.has(partition)) redirected.delete(partition);
  }
  const moves = [
    ...plan.moves.filter(({ partition }) => !redirected.has(partition)),
    ...[...redirected.values()].flatMap((target) => movesOf(cluster, target)),
  ];
  const warningOf = ([nodeId, bytes]: readonly [NodeId, number]): string => {
    const groups = [...waiting].flatMap(([id, nodes]) => (nodes.includes(nodeId) ? id : []));
    return `${lacksSpace(new Map([[nodeId, bytes]]), cluster.disks).detail}: ${nameGroups(groups)} cannot move there until it has the space`;
  };
  return {
    ...plan,
    moves: moves.toSorted((one, other) => one.partition - other.partition),
    problems: [...plan.problems, ...[...missingBytes].map(warningOf)],
  };
}

/** Only a required move is redirected. */
function movesOf(cluster: Cluster, { partition, target, reason }: PlacementTarget): readonly PlannedReplicaMove[] {
  const held = placementOf(cluster, partition);
  const sources = held.filter((nodeId) => !target.includes(nodeId));
  const receivers = target.filter((nodeId) => !held.includes(nodeId));
  return Array.from({ length: Math.max(sources.length, receivers.length) }, (_, at) => {
    return { partition, from: sources[at], to: receivers[at], reason: reason === 'drain' ? reason : 'repair' };
  });
}
