/** The durable votes of each term. A vote that a crash could undo does not count. */
import { noReplica, type HardState, type ReplicaId, type Term } from '../../../../../src/core/raft/types.ts';

export class VoteTable {
  /** Voter to candidate, by term. */
  readonly #votes = new Map<Term, Map<ReplicaId, ReplicaId>>();

  /** Returns the earlier candidate if `voter` has already voted for a different one in this term. */
  add(voter: ReplicaId, { currentTerm, votedFor }: HardState): ReplicaId | undefined {
    if (votedFor === noReplica) return undefined;
    let votes = this.#votes.get(currentTerm);
    if (votes === undefined) {
      votes = new Map<ReplicaId, ReplicaId>();
      this.#votes.set(currentTerm, votes);
    }
    const before = votes.get(voter);
    votes.set(voter, before ?? votedFor);
    return before === votedFor ? undefined : before;
  }

  of(voter: ReplicaId, term: Term): ReplicaId | undefined {
    return this.#votes.get(term)?.get(voter);
  }

  in(term: Term): readonly (readonly [voter: ReplicaId, candidate: ReplicaId])[] {
    return [...(this.#votes.get(term) ?? [])];
  }
}
