/**
 * Finds the nodes that should not lead because of a link. One witness is enough for these.
 *
 * A leader at one end of a cut link could neither replicate to the other end nor be reached from there, and would stall
 * every move, split or controller step that needs that link. Neither end can tell a cut from a crash, so the witness is
 * a third node that is linked to both.
 *
 * A leader on a thin link commits seconds late. Only the sender sees its messages queue, so it is the witness.
 */
import type { NodeId } from '../../core/ports/ids.ts';
import { penaltyMsMax, penaltyMsMin, type Penalty } from './leader-penalties.ts';

/** By each peer that is linked to this node: the members to which that peer has had no link for a while. */
export type UnlinkedByPeer = ReadonlyMap<NodeId, { readonly unlinked: readonly NodeId[] }>;

export interface LinkView {
  readonly nodeId: NodeId;
  readonly unlinkedByPeer: UnlinkedByPeer;
  /** The peers to which this node's link is thin now. See `Transport.isThin`. */
  readonly thin: readonly NodeId[];
}

/** A node that has just started is linked to some peers before the others, and a burst can fill any link briefly. */
const consecutiveChecksMin = 3;

export class BadLinks {
  #consecutiveChecks: ReadonlyMap<string, number> = new Map();

  /** Call about once per second. */
  check(view: LinkView): Penalty[] {
    const found = [...cutEnds(view.unlinkedByPeer), ...thinEnds(view)];
    const checksOf = (penalty: Penalty): number => this.#consecutiveChecks.get(nameOf(penalty)) ?? 0;
    this.#consecutiveChecks = new Map(found.map((penalty) => [nameOf(penalty), checksOf(penalty) + 1]));
    return found.filter((penalty) => checksOf(penalty) >= consecutiveChecksMin);
  }
}

/** Both ends of each cut, or only the one with more cuts, so that one badly connected node does not disqualify all. */
function cutEnds(reports: UnlinkedByPeer): Penalty[] {
  const cutsOf = (end: NodeId): NodeId[] =>
    reports.get(end)?.unlinked.filter((other) => reports.get(other)?.unlinked.includes(end)) ?? [];
  return [...reports.keys()]
    .filter((end) => cutsOf(end).some((other) => cutsOf(other).length <= cutsOf(end).length))
    .map((nodeId) => ({ nodeId, cause: 'cut_link', remainingMs: penaltyMsMin }));
}

/** Several thin links have this node in common. The penalty is long, because a link shows as thin only under load. */
function thinEnds({ nodeId: self, thin }: LinkView): Penalty[] {
  const ends = thin.length > 1 ? [self] : thin;
  return ends.map((nodeId) => ({ nodeId, cause: 'thin_link', remainingMs: penaltyMsMax }));
}

function nameOf({ nodeId, cause }: Penalty): string {
  return `${cause} ${nodeId}`;
}
