/** Evening out: who gives which replica to whom, until nothing gets better. */
import { evenLoads } from './planner-chains.ts';
import { firstBy } from './planner-choice.ts';
import type { Draft, DraftPartition, Place } from './planner-draft.ts';
import { Links } from './planner-links.ts';
import { maybeMend } from './planner-mending.ts';

/** Ends: each round but the last lowers how much is shared, and evening out never raises it. */
export function balance(draft: Draft): void {
  const links = new Links(draft, 'any');
  maybeMend(draft, links);
  followRing(draft);
  do {
    evenLoads(draft, links);
  } while (maybeMend(draft, links));
}

/**
 * Moves from nodes that have more than is due to them, however fractions fall, to nodes that lack some. No plan does with
 * fewer. First where the ring proposes it, then wherever it may be.
 */
function followRing(draft: Draft): void {
  let lacking = whoLacks(draft);
  for (const proposedOnly of [true, false]) {
    for (const partition of draft.partitions) {
      for (const from of partition.holders.filter((place) => draft.takes(place))) {
        if (lacking.length === 0) return;
        if (draft.load(from) <= draft.due(from).most) continue;
        const to = neededStep(draft, partition, { from, proposedOnly, lacking });
        if (to === undefined) continue;
        draft.move(partition, { from, to });
        lacking = whoLacks(draft);
      }
    }
  }
}

function whoLacks(draft: Draft): readonly Place[] {
  return draft.takers.filter((place) => draft.load(place) < draft.due(place).least);
}

interface Giver {
  readonly from: Place;
  readonly proposedOnly: boolean;
  /** Who has less than is due to it. */
  readonly lacking: readonly Place[];
}

function neededStep(
  draft: Draft,
  partition: DraftPartition,
  { from, proposedOnly, lacking }: Giver,
): Place | undefined {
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
