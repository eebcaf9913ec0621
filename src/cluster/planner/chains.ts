/** Balances loads by moving replicas from the heaviest nodes to the lightest, through other nodes if necessary. */
import { firstBy } from './choice.ts';
import type { Draft, DraftPartition, NodeIndex, DraftMove } from './draft.ts';
import type { MoveLinks } from './links.ts';

/**
 * Starting with the heaviest node, moves replicas along a chain of nodes to a lighter one. Each step moves one replica
 * to the next node, and most chains have a single step. No step increases a partition's label sharing.
 *
 * Terminates because each chain lowers the sum of squared differences from the quotas. Without labels, that sum is
 * minimal when no chain is left, because it is convex and augmenting paths reach every placement.
 */
export function balanceLoads(draft: Draft, links: MoveLinks): void {
  for (let passed = true; passed;) {
    passed = false;
    const stuck = new Set<NodeIndex>();
    for (let heavy = heaviest(draft, stuck); heavy !== undefined; heavy = heaviest(draft, stuck)) {
      const { chain, reached } = findChain(draft, heavy, links);
      if (chain.length > 0 && maybePass(draft, chain, links)) passed = true;
      // The nodes that it reaches are stuck too: they reach no further, and are lighter or were tried before.
      else for (const node of reached) stuck.add(node);
    }
  }
}

function heaviest(draft: Draft, stuck: ReadonlySet<NodeIndex>): NodeIndex | undefined {
  const candidates = draft.takers.filter((node) => !stuck.has(node));
  return firstBy(candidates, [(node) => -draft.excess(node), (node) => node]);
}

interface ChainSearch {
  /** Starts at `heavy`. Empty if no sufficiently light node is reachable. */
  readonly chain: readonly DraftMove[];
  /** Includes `heavy`. */
  readonly reached: Iterable<NodeIndex>;
}

/** Breadth-first search, lightest nodes first. An edge means that some replica may move between two nodes. */
function findChain(draft: Draft, heavy: NodeIndex, links: MoveLinks): ChainSearch {
  const reachedFrom = new Map<NodeIndex, NodeIndex | undefined>([[heavy, undefined]]);
  const lightestFirst = draft.takers.toSorted((a, b) => draft.excess(a) - draft.excess(b) || a - b);
  const lightest = lightestFirst[0] as NodeIndex;
  if (!draft.improvesBalance({ from: heavy, to: lightest })) return { chain: [], reached: [heavy] };
  let waiting = lightestFirst.filter((node) => node !== heavy);
  // The iteration also visits keys that are added during it.
  for (const from of reachedFrom.keys()) {
    const unreached: NodeIndex[] = [];
    for (const to of waiting) {
      if (!links.exists({ from, to })) {
        unreached.push(to);
        continue;
      }
      reachedFrom.set(to, from);
      if (draft.improvesBalance({ from: heavy, to }))
        return { chain: chainTo(to, reachedFrom), reached: reachedFrom.keys() };
    }
    waiting = unreached;
  }
  return { chain: [], reached: reachedFrom.keys() };
}

function chainTo(end: NodeIndex, reachedFrom: ReadonlyMap<NodeIndex, NodeIndex | undefined>): readonly DraftMove[] {
  const chain: DraftMove[] = [];
  let to = end;
  for (let from = reachedFrom.get(to); from !== undefined; from = reachedFrom.get(to)) {
    chain.unshift({ from, to });
    to = from;
  }
  return chain;
}

/** Applies the chain from its light end. Rolls back if two steps need the same partition and there is no other. */
function maybePass(draft: Draft, chain: readonly DraftMove[], links: MoveLinks): boolean {
  const done: { readonly partition: DraftPartition; readonly step: DraftMove }[] = [];
  for (const step of chain.toReversed()) {
    const partition = links.best(step);
    if (partition === undefined) {
      for (const {
        partition: moved,
        step: { from, to },
      } of done.toReversed())
        draft.move(moved, { from: to, to: from });
      return false;
    }
    draft.move(partition, step);
    done.push({ partition, step });
  }
  return true;
}
