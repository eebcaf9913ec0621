/** Plans leadership transfers: leaders become as balanced as the replicas allow, with the fewest transfers. */
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import { LeadershipDraft, type LeadershipMove } from './leaderships.ts';
import { compareText } from '../placement/ring.ts';

export interface LedPartition {
  readonly id: PartitionId;
  readonly replicas: readonly NodeId[];
  /** Undefined if unknown. A leader that has no replica or may not lead is treated as unknown. */
  readonly leader: NodeId | undefined;
}

export interface LeadersRequest {
  readonly partitions: readonly LedPartition[];
  /** A partition with no replica on any of these is left alone. */
  readonly mayLead: ReadonlySet<NodeId>;
}

/**
 * Returns the partitions whose leader should change, including leaderless ones that have an eligible replica. The
 * result minimizes the sum of squared leader counts, and no smaller set of changes does.
 *
 * This is a minimum-cost flow by successive shortest paths (Ahuja, Magnanti, Orlin 1993, section 9.7). Leaderships are
 * shifted along the cheapest chain of partitions, from the node where that improves the balance most. A step costs 1 if
 * it replaces the current leader, 0 if that one was to be replaced anyway, and -1 if it restores the current leader.
 */
export function planLeaderTransfers({ partitions, mayLead }: LeadersRequest): ReadonlyMap<PartitionId, NodeId> {
  const sorted = partitions.toSorted((a, b) => a.id - b.id);
  const eligible = sorted.map(({ replicas }) => [...new Set(replicas)].filter((nodeId) => mayLead.has(nodeId)));
  const nodes = [...new Set(eligible.flat())].toSorted(compareText);
  const indexes = new Map(nodes.map((nodeId, node) => [nodeId, node]));
  const leaderships = new LeadershipDraft(
    nodes.length,
    sorted.map(({ leader }, i) => {
      const candidates = (eligible[i] ?? []).map((nodeId) => indexes.get(nodeId) as number).toSorted((a, b) => a - b);
      const led = leader === undefined ? undefined : indexes.get(leader);
      return { candidates, before: led !== undefined && candidates.includes(led) ? led : undefined };
    }),
  );
  for (let chain = cheapestChain(leaderships); chain.length > 0; chain = cheapestChain(leaderships)) {
    // Start at the far end, so that no step changes the edges that the remaining steps use.
    for (const move of chain) leaderships.pass(move);
  }
  return new Map(
    leaderships
      .changed()
      .map(({ partition, leader }) => [(sorted[partition] as LedPartition).id, nodes[leader] as NodeId]),
  );
}

/**
 * Returns the chain from its light end to its heavy end, or an empty one if none improves the balance or saves a
 * transfer. Bellman-Ford, in which each node starts with the gain from taking one leadership off it. One unit of
 * imbalance outweighs any number of transfers.
 */
function cheapestChain(leaderships: LeadershipDraft): readonly LeadershipMove[] {
  const { count, loads } = leaderships;
  const imbalanceCost = 2 * count + 1;
  const costs = Int32Array.from(loads, (load) => -imbalanceCost * load);
  const cameFrom = new Int32Array(count).fill(-1);
  const waiting = new Set<number>(loads.keys());
  // The iteration also visits nodes that are added during it. It terminates because there is no negative cycle.
  for (const from of waiting) {
    waiting.delete(from);
    for (let to = 0; to < count; to++) {
      const cost = (costs[from] as number) + leaderships.cost({ from, to });
      if (cost >= (costs[to] as number)) continue;
      costs[to] = cost;
      cameFrom[to] = from;
      waiting.add(to);
    }
  }
  return backFrom(lightEnd(loads, costs, imbalanceCost), cameFrom);
}

/** The node at which the best chain ends, counting its cost and both load changes. Undefined if none is a gain. */
function lightEnd(loads: Int32Array, costs: Int32Array, imbalanceCost: number): number | undefined {
  let best: number | undefined;
  let bestWorth = 0;
  for (const [node, load] of loads.entries()) {
    const worth = (costs[node] as number) + imbalanceCost * (load + 1);
    if (worth >= bestWorth) continue;
    best = node;
    bestWorth = worth;
  }
  return best;
}

function backFrom(end: number | undefined, cameFrom: Int32Array): readonly LeadershipMove[] {
  const chain: LeadershipMove[] = [];
  if (end === undefined) return chain;
  for (let to = end, from = cameFrom[to] as number; from !== -1; to = from, from = cameFrom[to] as number) {
    chain.push({ from, to });
  }
  return chain;
}
