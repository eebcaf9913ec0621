/**
 * Repairs the partitions that the loss of one zone would stop. That outranks quotas, but not the limit per host. With
 * three zones and three replicas, the only node of a zone therefore holds every partition. A node without a `zone`
 * label counts as a zone of its own.
 */
import type { Draft, DraftPartition, NodeIndex } from './draft.ts';

/**
 * A partition changes only if no zone is then left with a majority. With two zones, for example, nothing moves.
 *
 * Later phases keep the result. Their steps never increase label sharing, so a replica changes its zone only for one
 * that had fewer replicas of the partition, and the largest count cannot grow.
 */
export function spreadOverZones(draft: Draft): void {
  // Whether a partition can be repaired depends only on the replicas that cannot move.
  const unrepairable = new Set<string>();
  for (const partition of draft.partitions) {
    if (!draft.dependsOnZone(partition.holders)) continue;
    const fixed = partition.holders.filter((node) => !draft.takes(node));
    if (unrepairable.has(fixed.join())) continue;
    const holders = spreadHolders(draft, partition, fixed);
    if (holders === undefined) unrepairable.add(fixed.join());
    else draft.place(partition, holders);
  }
}

type Holders = readonly NodeIndex[];

/** Prefers nodes that have the data, then those with the least label sharing, then the lightest. */
function spreadHolders(draft: Draft, partition: DraftPartition, fixed: Holders): Holders | undefined {
  if (draft.dependsOnZone(fixed)) return undefined;
  const candidates = draft.takers
    .map((node) => ({
      node,
      copies: Number(!partition.before.includes(node)),
      sharing: draft.sharing(partition, node),
      excess: draft.excess(node),
    }))
    .sort((a, b) => a.copies - b.copies || a.sharing - b.sharing || a.excess - b.excess)
    .map(({ node }) => node);
  let holders: Holders | undefined = fixed;
  while (holders !== undefined && holders.length < draft.replicationFactor) {
    holders = withOneMore(draft, holders, candidates);
  }
  return holders;
}

/**
 * Adds a holder within the limits of zones and hosts. If hosts span zones, others may have to be replaced for that.
 * Nodes are the edges of a bipartite graph of zones and hosts, and this is the breadth-first search for an augmenting
 * path of a matching in it. So it fails only if no larger set of holders exists.
 */
function withOneMore(draft: Draft, holders: Holders, candidates: Holders): Holders | undefined {
  const tried = new Set(holders);
  const variants = [holders];
  // The iteration also visits variants that are added during it.
  for (const variant of variants) {
    for (const node of candidates) {
      if (tried.has(node) || draft.dependsOnZone([...variant, node])) continue;
      tried.add(node);
      const onHost = variant.filter((other) => draft.sharesHost(node, other));
      if (onHost.length < draft.perHostMax) return [...variant, node];
      for (const other of onHost) {
        if (draft.takes(other)) variants.push(variant.with(variant.indexOf(other), node));
      }
    }
  }
  return undefined;
}
