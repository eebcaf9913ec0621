/** The rebalancing phase of a plan: moves replicas until neither loads nor label separation can improve. */
import { balanceLoads } from './chains.ts';
import { firstBy } from './choice.ts';
import type { Draft, DraftPartition, NodeIndex } from './draft.ts';
import { MoveLinks } from './links.ts';
import { maybeSeparate } from './separation.ts';

/** Terminates because each round but the last reduces label sharing, and balancing loads never increases it. */
export function balance(draft: Draft): void {
  const links = new MoveLinks(draft, 'any');
  maybeSeparate(draft, links);
  followRing(draft);
  do {
    balanceLoads(draft, links);
  } while (maybeSeparate(draft, links));
}

/**
 * Moves replicas from nodes above their rounded-up quota to nodes below their rounded-down quota. Every balanced plan
 * needs this many moves. Moves that the ring proposes are tried first.
 */
function followRing(draft: Draft): void {
  let lacking = belowQuota(draft);
  for (const proposedOnly of [true, false]) {
    for (const partition of draft.partitions) {
      for (const from of partition.holders.filter((node) => draft.takes(node))) {
        if (lacking.length === 0) return;
        if (draft.load(from) <= draft.quotaOf(from).most) continue;
        const to = neededStep(draft, partition, { from, proposedOnly, lacking });
        if (to === undefined) continue;
        draft.move(partition, { from, to });
        lacking = belowQuota(draft);
      }
    }
  }
}

function belowQuota(draft: Draft): readonly NodeIndex[] {
  return draft.takers.filter((node) => draft.load(node) < draft.quotaOf(node).least);
}

interface MoveSource {
  readonly from: NodeIndex;
  readonly proposedOnly: boolean;
  /** The nodes below their rounded-down quota. */
  readonly lacking: readonly NodeIndex[];
}

function neededStep(
  draft: Draft,
  partition: DraftPartition,
  { from, proposedOnly, lacking }: MoveSource,
): NodeIndex | undefined {
  const proposed = draft.proposed(partition);
  if (proposedOnly && proposed.includes(from)) return undefined;
  const candidates = lacking.filter(
    (to) =>
      (!proposedOnly || proposed.includes(to)) &&
      !partition.holders.includes(to) &&
      !draft.sharesMore(partition, { from, to }),
  );
  return firstBy(candidates, [
    (to) => draft.sharing(partition, to, from),
    (to) => Number(!proposed.includes(to)),
    (to) => draft.excess(to),
    (to) => to,
  ]);
}
