/**
 * The invariants of one member's state and transitions, checked after most inputs and before any message or write is
 * returned. The checks are O(1) and always on, because a member that violates one must stop before it sends another
 * message. The tests and the simulator check the invariants that span members.
 */
import { assert } from '../../base/assert.ts';
import { leaderOf, type Member } from './member.ts';
import { type LogIndex, noReplica, type ReplicaId, type RoleName, type Term } from './types.ts';

export class Invariants {
  #term: Term;
  #votedFor: ReplicaId;
  #role: RoleName;
  #leader: ReplicaId;
  #commitIndex: LogIndex;
  #appliedIndex: LogIndex;
  #applyingIndex: LogIndex;
  #lastIndex: LogIndex;

  constructor(member: Member) {
    checkState(member);
    this.#term = member.hardState.currentTerm;
    this.#votedFor = member.hardState.votedFor;
    this.#role = member.role.name;
    this.#leader = leaderOf(member);
    this.#commitIndex = member.commitIndex;
    this.#appliedIndex = member.appliedIndex;
    this.#applyingIndex = member.applyingIndex;
    this.#lastIndex = member.log.lastIndex;
  }

  /** Checks the state, and the transition since the previous call. */
  check(member: Member): void {
    checkState(member);
    const { hardState, role, log } = member;
    const leader = leaderOf(member);
    assert(hardState.currentTerm >= this.#term, 'currentTerm never decreases');
    assert(member.commitIndex >= this.#commitIndex, 'commitIndex never decreases');
    assert(member.applyingIndex >= this.#applyingIndex, 'nothing is handed out to apply twice');
    assert(member.appliedIndex >= this.#appliedIndex, 'appliedIndex never decreases');
    if (hardState.currentTerm === this.#term) {
      assert(this.#votedFor === noReplica || hardState.votedFor === this.#votedFor, 'one vote per term (5.2)');
      assert(
        leader === noReplica || this.#leader === noReplica || leader === this.#leader,
        'one leader per term (5.2)',
      );
      if (this.#role === 'leader') {
        assert(role.name === 'leader' || role.name === 'follower', 'a leader stays leader or becomes a follower');
        assert(log.lastIndex >= this.#lastIndex, 'a leader only appends (5.3)');
      }
      if (role.name === 'leader' && this.#role !== 'leader') {
        assert(this.#role === 'candidate', 'only a candidate of this term becomes its leader');
      }
    } else {
      assert(role.name !== 'leader', 'a member does not enter a term as its leader');
    }
    this.#term = hardState.currentTerm;
    this.#votedFor = hardState.votedFor;
    // Storing a string triggers V8's write barrier even if the value is unchanged.
    if (this.#role !== role.name) this.#role = role.name;
    this.#leader = leader;
    this.#commitIndex = member.commitIndex;
    this.#applyingIndex = member.applyingIndex;
    this.#appliedIndex = member.appliedIndex;
    this.#lastIndex = log.lastIndex;
  }
}

function checkState(member: Member): void {
  const { hardState, role, log, durability } = member;
  assert(member.appliedIndex <= member.applyingIndex, 'appliedIndex <= applyingIndex');
  assert(member.applyingIndex <= member.commitIndex, 'applyingIndex <= commitIndex');
  assert(member.commitIndex <= log.lastIndex, 'commitIndex <= lastIndex');
  assert(durability.durableIndex <= durability.handedOutIndex, 'durableIndex <= handedOutIndex');
  assert(durability.handedOutIndex <= log.lastIndex, 'handedOutIndex <= lastIndex');
  assert(log.lastTerm <= hardState.currentTerm, 'no entry from a later term');
  switch (role.name) {
    case 'leader':
      assert(durability.holds(hardState), 'a leader owns a durable term and vote');
      assert(hardState.votedFor === member.replicaId, 'a leader voted for itself');
      assert(log.lastTerm === hardState.currentTerm, 'a leader begins its term with an entry (5.4.2)');
      assert(role.uncommittedBytes >= 0, 'uncommitted bytes are counted once');
      return;
    case 'candidate':
      assert(hardState.votedFor === member.replicaId, 'a candidate voted for itself');
      return;
    case 'follower':
      assert(role.leader !== member.replicaId, 'a follower does not follow itself');
      return;
    case 'preCandidate':
      return;
  }
}
