/** Chooses the successor of a leader that has to go, because its node stops or its replica moves. */
import type { NodeId } from '../../core/ports/ids.ts';

export interface ActiveVoter {
  readonly nodeId: NodeId;
  readonly matchIndex: number;
}

/** Writes pause until the transferee has caught up. This many entries may be on their way to a healthy follower. */
export const preferredLagMax = 256;

/** Returns the voter with the longest log, or a preferred one that is close to it. */
export function chooseTransferee(voters: readonly ActiveVoter[], preferred?: ReadonlySet<NodeId>): NodeId | undefined {
  const ranked = voters.toSorted((one, other) => other.matchIndex - one.matchIndex);
  const [best] = ranked;
  if (best === undefined) return undefined;
  const close = ranked.filter(({ matchIndex }) => best.matchIndex - matchIndex <= preferredLagMax);
  return (close.find(({ nodeId }) => preferred?.has(nodeId)) ?? best).nodeId;
}
