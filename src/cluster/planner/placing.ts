/** The required moves: drop surplus replicas, place missing ones and those of leaving nodes, relieve crowded hosts. */
import { firstBy } from './choice.ts';
import type { Draft, DraftPartition, NodeIndex } from './draft.ts';

/**
 * Brings each partition to the replication factor, as far as there are nodes. `changesOf` pairs the new holders with
 * the leaving ones later, when the draft is final.
 */
export function placeRequired(draft: Draft): void {
  for (const partition of draft.partitions) {
    while (partition.holders.length > draft.replicationFactor) {
      const from = surplusHolder(draft, partition);
      if (from === undefined) break;
      draft.drop(partition, from);
    }
  }
  for (const partition of draft.partitions) {
    while (partition.holders.length < draft.replicationFactor) {
      const to = bestTaker(draft, partition);
      if (to === undefined) break;
      draft.add(partition, to);
    }
    for (const from of [...partition.holders]) {
      const to = draft.takes(from) && draft.isCrowded(partition, from) ? bestTaker(draft, partition) : undefined;
      if (to !== undefined) draft.move(partition, { from, to });
    }
  }
}

/** Prefers the holder with the most label sharing, then the most excess load, then one that the ring omits. */
function surplusHolder(draft: Draft, partition: DraftPartition): NodeIndex | undefined {
  const candidates = partition.holders.filter((node) => draft.takes(node));
  return firstBy(candidates, [
    (node) => -draft.sharing(partition, node),
    (node) => -draft.excess(node),
    (node) => Number(draft.proposed(partition).includes(node)),
    (node) => node,
  ]);
}

/**
 * Prefers the node with the least label sharing, then the ring's choice while it is below its quota, then the lightest.
 *
 * Safety: never a node on a full host. Rebuilding a failed host's replicas on the other two would let one machine
 * acknowledge writes alone, and its loss would lose them.
 */
function bestTaker(draft: Draft, partition: DraftPartition): NodeIndex | undefined {
  const candidates = draft.takers.filter(
    (node) => !partition.holders.includes(node) && !draft.isCrowded(partition, node),
  );
  const proposed = draft.proposed(partition);
  const choice = (node: NodeIndex): number => {
    const at = proposed.indexOf(node);
    return at !== -1 && draft.load(node) < draft.quotaOf(node).least ? at : proposed.length;
  };
  return firstBy(candidates, [
    (node) => draft.sharing(partition, node),
    choice,
    (node) => draft.excess(node),
    (node) => node,
  ]);
}
