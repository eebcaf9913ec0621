/** Tie-breaking for the planner. */
import type { Draft, DraftPartition, DraftMove } from './draft.ts';

/** The candidate with the lowest first key. Later keys break ties. */
export function firstBy<T>(candidates: readonly T[], keys: readonly ((candidate: T) => number)[]): T | undefined {
  let best = candidates;
  for (const key of keys) {
    if (best.length < 2) break;
    const values = best.map(key);
    const lowest = Math.min(...values);
    best = best.filter((_, i) => values[i] === lowest);
  }
  return best[0];
}

/** From 0, if the ring proposes the destination and not the source, to 3 for the reverse. */
export function againstRing(draft: Draft, partition: DraftPartition, { from, to }: DraftMove): number {
  const proposed = draft.proposed(partition);
  return 2 * Number(!proposed.includes(to)) + Number(proposed.includes(from));
}
