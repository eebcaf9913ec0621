/**
 * The bootstrap placement. The ring proposes one, replicas move from heavy nodes to light ones until they are balanced,
 * and then leaders are balanced. It is deterministic and frozen with version 1 of the bootstrap list: every initial
 * member must compute the same map, in this and all later versions.
 *
 * With a dozen partitions, the ring alone leaves loads tens of percent apart. Consistent hashing with bounded loads
 * (Mirrokni, Thorup, Zadimoghaddam 2018) bounds the heaviest node but may still starve the lightest. Moves are free at
 * bootstrap, when nothing is stored yet, so this module reaches the best possible bound.
 */
import type { NodeId } from '../../core/ports/ids.ts';
import { compareSharing, labelSharing, type RingNode } from './ring.ts';

/**
 * Moves replicas until no single move improves the balance without sharing more zones or hosts. Without labels, any two
 * nodes then differ by at most one replica: a node with two more holds a partition that the other lacks, and that
 * replica would have moved. Terminates because each move lowers the sum of squared loads.
 */
export function balanceReplicas(
  proposed: readonly (readonly RingNode[])[],
  nodes: readonly RingNode[],
): readonly (readonly RingNode[])[] {
  const placements = proposed.map((replicas) => [...replicas]);
  const loads = new Map<NodeId, number>(nodes.map(({ nodeId }) => [nodeId, 0]));
  for (const { nodeId } of placements.flat()) loads.set(nodeId, loadOf(loads, nodeId) + 1);
  for (let moved = true; moved;) {
    moved = false;
    for (const replicas of placements) {
      // Moves never lower the lightest load, so a node below this threshold has no receiver.
      const enough = lightestLoad(loads) + 2;
      for (const [slot, { nodeId }] of replicas.entries()) {
        if (loadOf(loads, nodeId) < enough) continue;
        const lighter = lightestReplacement({ replicas, slot, nodes, loads });
        if (lighter === undefined) continue;
        loads.set(nodeId, loadOf(loads, nodeId) - 1);
        loads.set(lighter.nodeId, loadOf(loads, lighter.nodeId) + 1);
        replicas[slot] = lighter;
        moved = true;
      }
    }
  }
  return placements;
}

interface Slot {
  readonly replicas: readonly RingNode[];
  readonly slot: number;
  readonly nodes: readonly RingNode[];
  readonly loads: ReadonlyMap<NodeId, number>;
}

function lightestReplacement({ replicas, slot, nodes, loads }: Slot): RingNode | undefined {
  const current = replicas[slot] as RingNode;
  const others = replicas.toSpliced(slot, 1);
  const sharing = labelSharing(current, others);
  let best: RingNode | undefined;
  let bestLoad = loadOf(loads, current.nodeId) - 1;
  for (const node of nodes) {
    const load = loadOf(loads, node.nodeId);
    if (load >= bestLoad || replicas.includes(node)) continue;
    if (compareSharing(labelSharing(node, others), sharing) > 0) continue;
    best = node;
    bestLoad = load;
  }
  return best;
}

/**
 * Picks a leader for each partition among its replicas, as evenly as possible: an optimal semi-matching (Harvey,
 * Ladner, Lovász, Tamir 2006). After a greedy assignment, leaderships are shifted along chains of partitions, from a
 * node to one that leads at least two fewer. The assignment is optimal when no such chain is left.
 */
export function balanceLeaders(placements: readonly (readonly NodeId[])[]): readonly NodeId[] {
  const loads = new Map<NodeId, number>(placements.flat().map((nodeId) => [nodeId, 0]));
  const leaders = placements.map((replicas) => {
    const lightest = replicas.reduce((best, nodeId) => (loadOf(loads, nodeId) < loadOf(loads, best) ? nodeId : best));
    loads.set(lightest, loadOf(loads, lightest) + 1);
    return lightest;
  });
  const names = [...loads.keys()];
  for (let passed = true; passed;) {
    passed = false;
    for (const heavy of names) passed = maybePassLeadership({ placements, leaders, loads, heavy }) || passed;
  }
  return leaders;
}

interface LeaderBalanceState {
  readonly placements: readonly (readonly NodeId[])[];
  readonly leaders: NodeId[];
  readonly loads: Map<NodeId, number>;
  readonly heavy: NodeId;
}

/** Breadth-first search from `heavy`. An edge leads from a partition's leader to each of its other replicas. */
function maybePassLeadership({ placements, leaders, loads, heavy }: LeaderBalanceState): boolean {
  if (loadOf(loads, heavy) < lightestLoad(loads) + 2) return false;
  const reachedBy = new Map<NodeId, { readonly partition: number; readonly from: NodeId }>();
  const queue = [heavy];
  for (let from = queue.shift(); from !== undefined; from = queue.shift()) {
    for (const [partition, replicas] of placements.entries()) {
      if (leaders[partition] !== from) continue;
      for (const nodeId of replicas) {
        if (nodeId === heavy || reachedBy.has(nodeId)) continue;
        reachedBy.set(nodeId, { partition, from });
        queue.push(nodeId);
      }
    }
  }
  const light = [...reachedBy.keys()].find((nodeId) => loadOf(loads, nodeId) <= loadOf(loads, heavy) - 2);
  if (light === undefined) return false;
  for (let to = light; to !== heavy;) {
    const link = reachedBy.get(to);
    if (link === undefined) break;
    leaders[link.partition] = to;
    to = link.from;
  }
  loads.set(heavy, loadOf(loads, heavy) - 1);
  loads.set(light, loadOf(loads, light) + 1);
  return true;
}

function loadOf(loads: ReadonlyMap<NodeId, number>, nodeId: NodeId): number {
  return loads.get(nodeId) ?? 0;
}

function lightestLoad(loads: ReadonlyMap<NodeId, number>): number {
  return Math.min(...loads.values());
}
