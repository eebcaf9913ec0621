/**
 * Finds the nodes at the ends of a cut link, between two nodes that both run. A leader at one end could neither
 * replicate to the other end nor be reached from there, and would stall every move, split or controller step that needs
 * that link. Neither end can tell a cut from a crash, so the witness is a third node that is linked to both.
 */
import type { NodeId } from '../../core/ports/ids.ts';

/** By each peer that is linked to this node: the members to which that peer has had no link for a while. */
export type UnlinkedByPeer = ReadonlyMap<NodeId, { readonly unlinked: readonly NodeId[] }>;

/** A node that has just started is linked to some peers before the others. */
const consecutiveChecksMin = 3;

export class CutLinks {
  #consecutiveChecks: ReadonlyMap<NodeId, number> = new Map();

  /** Call about once per second. Returns the nodes that should not lead. */
  check(reports: UnlinkedByPeer): NodeId[] {
    const ends = endsAtFault(reports);
    this.#consecutiveChecks = new Map(ends.map((end) => [end, (this.#consecutiveChecks.get(end) ?? 0) + 1]));
    return [...this.#consecutiveChecks].flatMap(([end, checks]) => (checks >= consecutiveChecksMin ? end : []));
  }
}

/** Both ends of each cut, or only the one with more cuts, so that one badly connected node does not disqualify all. */
function endsAtFault(reports: UnlinkedByPeer): NodeId[] {
  const cutsOf = (end: NodeId): NodeId[] =>
    reports.get(end)?.unlinked.filter((other) => reports.get(other)?.unlinked.includes(end)) ?? [];
  return [...reports.keys()].filter((end) => cutsOf(end).some((other) => cutsOf(other).length <= cutsOf(end).length));
}
