/**
 * Fits a plan to the disks. The planner counts replicas, not bytes, so some of its moves may lack space. A required
 * move then goes to another node, if one has the space. A move for balance has no other purpose than its receiver, and
 * waits. Pure.
 */
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import {
  isRequired,
  planFor,
  targetsOf,
  type Cluster,
  type PlanOptions,
  type PlacementTarget,
} from '../moves/placements.ts';
import { receiversOf, type DiskBudget } from './disk-budget.ts';

export interface Fitting {
  /** The moves that fit, one after another. */
  readonly targets: ReadonlyMap<PartitionId, PlacementTarget>;
  /** The planned receivers for which each partition waits. It may also have a move, if another of its replicas fits. */
  readonly waiting: ReadonlyMap<PartitionId, readonly NodeId[]>;
  /** How much more free space each of those needs for all moves to its file system. It is 0 if that is unknown. */
  readonly missingBytes: ReadonlyMap<NodeId, number>;
}

interface FittingInput {
  readonly cluster: Cluster;
  /** It is used up. */
  readonly budget: DiskBudget;
  /** The change of members that the plan assumed. */
  readonly change?: Pick<PlanOptions, 'leaving' | 'joining'>;
}

export function fitTargets(planned: readonly PlacementTarget[], input: FittingInput): Fitting {
  const { cluster, budget } = input;
  const alternativeTo = alternatives(input);
  const targets = new Map<PartitionId, PlacementTarget>();
  const accept = (target: PlacementTarget): void => {
    targets.set(target.partition, target);
    budget.claim(target);
    budget.release(target);
  };
  const unfitted: PlacementTarget[] = [];
  for (const target of [...planned.filter(isRequired), ...planned.filter((one) => !isRequired(one))]) {
    const fitted = budget.shortNodes(target).length === 0 ? target : alternativeTo(target);
    if (fitted !== undefined) accept(fitted);
    if (fitted === undefined || receiversOf(cluster, fitted).length < receiversOf(cluster, target).length) {
      unfitted.push(target);
    }
  }
  const waiting = new Map<PartitionId, readonly NodeId[]>();
  const missingBytes = new Map<NodeId, number>();
  for (const target of unfitted) {
    const given = targets.get(target.partition)?.target ?? [];
    const receivers = receiversOf(cluster, target).filter((nodeId) => !given.includes(nodeId));
    const short = budget.shortNodes(target, receivers);
    if (short.length === 0) {
      // Later moves free the space that this one needs.
      if (given.length === 0) accept(target);
      continue;
    }
    waiting.set(target.partition, short);
    for (const nodeId of short) {
      const bytes = budget.advisedBytes(nodeId, budget.demandOf(nodeId, target, receivers));
      missingBytes.set(nodeId, Math.max(bytes, missingBytes.get(nodeId) ?? 0));
    }
    budget.claim(target, short);
  }
  // The figures of one file system include each other, so the largest is the one that suffices.
  for (const [nodeId, bytes] of missingBytes) {
    missingBytes.set(nodeId, Math.max(bytes, ...budget.neighboursOf(nodeId).map((one) => missingBytes.get(one) ?? 0)));
  }
  return { targets, waiting, missingBytes };
}

/** Plans a required move again without the nodes that lack its space. Partitions of similar sizes share such a plan. */
function alternatives({
  cluster,
  budget,
  change = {},
}: FittingInput): (target: PlacementTarget) => PlacementTarget | undefined {
  const plans = new Map<string, ReadonlyMap<PartitionId, PlacementTarget>>();
  const nodes = [...cluster.map.nodes, ...(change.joining === undefined ? [] : [change.joining])];
  const plannedWithout = (avoided: readonly NodeId[], partition: PartitionId): PlacementTarget | undefined => {
    const key = avoided.join();
    let plan = plans.get(key);
    if (plan === undefined) {
      const others = targetsOf(cluster, planFor(cluster, { ...change, balance: false, avoided }));
      plan = new Map(others.map((other) => [other.partition, other]));
      plans.set(key, plan);
    }
    const other = plan.get(partition);
    // Two receivers that each have the space may not have it together.
    const short = other === undefined ? [] : budget.shortNodes(other).filter((nodeId) => !avoided.includes(nodeId));
    return short.length === 0 ? other : plannedWithout([...avoided, ...short], partition);
  };
  return (target) => {
    if (!isRequired(target)) return undefined;
    const avoided = nodes.flatMap(({ nodeId }) => (budget.fits(nodeId, target) ? [] : nodeId));
    return plannedWithout(avoided, target.partition);
  };
}
