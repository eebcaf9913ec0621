/** Adds to a plan what the cluster will survive once its moves have finished. Pure, and used only for display. */
import type { Voters } from '../../../topology/group-survival.ts';
import { nameZones, reportSurvival, type SurvivalLayout } from '../../../topology/survival.ts';
import { criticalZones, spansZones, zoneAdvice } from '../../../topology/zone-advice.ts';
import type { NodeId } from '../../../core/ports/ids.ts';
import type { PlanSummary } from '../../admin/change-types.ts';
import type { PartitionDescriptor } from '../../map/descriptors.ts';
import { memberNodes } from '../../map/partition-map.ts';
import { fittedPlan } from '../space/fitted-plan.ts';
import { allPartitions, placementOf, summaryOf, type Cluster, type PlanOptions } from './placements.ts';

type MemberChange = Pick<PlanOptions, 'leaving' | 'joining'>;

/** The plan for a change of the members, or for a rebalance, as the operator sees it. */
export function describePlan(cluster: Cluster, options: PlanOptions): PlanSummary {
  return withSurvival(cluster, summaryOf(cluster, fittedPlan(cluster, options)), options);
}

/** The moves that reach `factor`. A rebalance may follow them. */
export function planForFactor(cluster: Cluster, factor: number): PlanSummary {
  const changed = { ...cluster, replicationFactor: factor };
  const plan = summaryOf(changed, fittedPlan(changed, { balance: false }));
  if (factor >= cluster.replicationFactor) return plan;
  const risk =
    factor === 1
      ? 'each partition keeps a single copy: losing a node or its disk loses data'
      : `each partition tolerates fewer node failures: ${(factor - 1) / 2} instead of ${(cluster.replicationFactor - 1) / 2}`;
  return { ...plan, risks: [risk, ...plan.risks] };
}

export function withSurvival(cluster: Cluster, plan: PlanSummary, change: MemberChange = {}): PlanSummary {
  const { map, replicationFactor } = cluster;
  const layout = layoutAfter(cluster, plan, change);
  const survival = reportSurvival(layout);
  const critical = criticalZones(survival);
  // The present members count too, so that a drain that leaves one zone warns. A single copy has its own warning.
  const isZoned = spansZones([...memberNodes(map), ...layout.nodes]) && replicationFactor > 1;
  if (!isZoned || critical.length === 0) return { ...plan, survival };
  const risk = `the cluster will not survive the loss of ${nameZones(critical, 'or')}. ${zoneAdvice(layout, replicationFactor)}`;
  return { ...plan, survival, risks: [...plan.risks, risk] };
}

/** Nodes that are down now are assumed to stay down. */
function layoutAfter(cluster: Cluster, { moves }: PlanSummary, { leaving, joining }: MemberChange): SurvivalLayout {
  const { map } = cluster;
  const holders = new Map(allPartitions(cluster).map((id) => [id, new Set(placementOf(cluster, id))]));
  for (const { partition, from, to } of moves) {
    if (from !== undefined) holders.get(partition)?.delete(from);
    if (to !== undefined) holders.get(partition)?.add(to);
  }
  const isUp = (nodeId: NodeId): boolean => nodeId === joining?.nodeId || cluster.isUp(nodeId);
  const votersOf = ({ id }: PartitionDescriptor): Voters => {
    const voters = [...(holders.get(id) ?? [])];
    return { voters, healthy: voters.filter(isUp) };
  };
  const others = memberNodes(map).filter(({ nodeId }) => nodeId !== joining?.nodeId);
  const nodes = (joining === undefined ? others : [...others, joining]).map(({ nodeId, labels, standing }) => {
    return { nodeId, labels, isDown: !isUp(nodeId), isDraining: standing === 'draining' || nodeId === leaving };
  });
  const used = new Set([...holders.values()].flatMap((group) => [...group]));
  return {
    // A draining node stays while no other can take one of its replicas.
    nodes: nodes.filter(({ nodeId, isDraining }) => !isDraining || used.has(nodeId)),
    partitions: map.partitions.map(votersOf),
    metadata: votersOf(map.metadata),
  };
}
