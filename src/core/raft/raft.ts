/**
 * One member of one Raft group as a deterministic state machine: inputs in, a `Ready` out. No I/O, no clock, no
 * randomness of its own. The rules of the roles are in `election.ts`, `follower.ts` and `leader.ts`. Messages enter
 * through `receive.ts`, and the output leaves through `ready.ts`.
 */
import { assert } from '../../base/assert.ts';
import {
  probeNonVoter,
  campaign,
  countOwnVote,
  isVoter,
  defersCampaign,
  tickElection,
  wakeLeader,
} from './election.ts';
import { installSnapshot } from './install.ts';
import { Invariants } from './invariants.ts';
import {
  advanceCommit,
  changeConfiguration,
  committedBound,
  maybeSendCommitNotices,
  propose,
  readIndex,
  readIndexWith,
  repeatReads,
  snapshotEnded,
  tickLeader,
} from './leader.ts';
import { becomeFollower, findProgress, leaderOf, type Member } from './member.ts';
import { shouldWake, wake } from './quiescence.ts';
import { transferLeadership } from './transfer.ts';
import {
  type ChangeResult,
  type ConfigurationAt,
  type ConfigurationChange,
  type Entry,
  type EntryKind,
  type InstallResult,
  type InstallSnapshot,
  type Leadership,
  type LogIndex,
  type Message,
  noReplica,
  type Persist,
  type ProposeResult,
  type ReplicaId,
  type RaftCore,
  type RaftOptions,
  type RaftStatus,
  type Ready,
  type Term,
  type TransferResult,
} from './types.ts';
import { receive } from './receive.ts';
import { newMember } from './start.ts';
import { evict, leadershipOf, hasReady, takeReady } from './ready.ts';

export class Raft implements RaftCore {
  readonly #member: Member;
  readonly #invariants: Invariants;
  /** The leadership as of the last Ready. */
  #announced: Leadership;

  /** Starts from the stored state as a follower without a leader. `appliedIndex` must be within the stored log. */
  constructor(options: RaftOptions) {
    this.#member = newMember(options);
    this.#invariants = new Invariants(this.#member);
    this.#announced = leadershipOf(this.#member);
  }

  step(message: Message): void {
    if (this.#member.quiesced && shouldWake(this.#member, message)) {
      if (message.type === 'PreVoteRequest' && message.from !== leaderOf(this.#member)) wakeLeader(this.#member);
      wake(this.#member);
    }
    receive(this.#member, message);
    this.#invariants.check(this.#member);
  }

  tick(): void {
    const { role, quiesced } = this.#member;
    if (quiesced) return;
    if (role.name === 'leader') tickLeader(this.#member, role);
    else tickElection(this.#member);
    this.#invariants.check(this.#member);
  }

  campaign(): void {
    wake(this.#member);
    if (!defersCampaign(this.#member)) campaign(this.#member);
    this.#invariants.check(this.#member);
  }

  propose(kind: EntryKind, body: Uint8Array): ProposeResult {
    const { role } = this.#member;
    if (role.name !== 'leader') return { type: 'not_leader', leader: leaderOf(this.#member) };
    wake(this.#member);
    const result = propose(this.#member, role, kind, body);
    this.#invariants.check(this.#member);
    return result;
  }

  readIndex(context: number, distant: readonly ReplicaId[] = []): boolean {
    const { role } = this.#member;
    if (role.name !== 'leader') return false;
    role.reads.distant = distant;
    readIndex(this.#member, role, context);
    wake(this.#member);
    return true;
  }

  readIndexWith(replica: ReplicaId): LogIndex | undefined {
    const { role } = this.#member;
    return role.name === 'leader' ? readIndexWith(this.#member, role, replica) : undefined;
  }

  repeatReads(): boolean {
    const { role } = this.#member;
    return role.name === 'leader' && repeatReads(this.#member, role);
  }

  maybeSendCommitNotices(isWatching: (follower: ReplicaId, sentCommitIndex: LogIndex) => boolean): boolean {
    const { role } = this.#member;
    return role.name === 'leader' && maybeSendCommitNotices(this.#member, role, isWatching);
  }

  committedBound(): LogIndex | undefined {
    const { role } = this.#member;
    return role.name === 'leader' ? committedBound(this.#member, role) : undefined;
  }

  hasReady(): boolean {
    return hasReady(this.#member, this.#announced);
  }

  ready(): Ready {
    const ready = takeReady(this.#member, this.#announced);
    this.#announced = ready.leadership ?? this.#announced;
    this.#invariants.check(this.#member);
    return ready;
  }

  holdCommitted(isHeld: boolean): void {
    this.#member.committedHeld = isHeld;
    evict(this.#member);
  }

  persisted(persist: Persist): readonly Message[] {
    const member = this.#member;
    const released = member.durability.completed(persist, member.hardState.currentTerm);
    if (member.role.name === 'candidate' && member.durability.holds(member.hardState))
      countOwnVote(member, member.role);
    if (member.role.name === 'leader') advanceCommit(member, member.role);
    evict(member);
    this.#invariants.check(member);
    return released;
  }

  peerRestarted(replica: ReplicaId): void {
    const { role } = this.#member;
    if (role.name !== 'leader') return;
    wake(this.#member);
    findProgress(role, replica)?.restarted(this.#member.log.lastIndex);
    // Probe it at once, which also tells it who the leader is.
    role.replicationDue = true;
  }

  applied(index: LogIndex): void {
    const member = this.#member;
    assert(index >= member.appliedIndex && index <= member.applyingIndex, () => `applied ${index}, never handed out`);
    member.appliedIndex = index;
    evict(member);
    this.#invariants.check(member);
  }

  /** The configuration in force, which may be uncommitted. */
  get configuration(): ConfigurationAt {
    return this.#member.configurations.newest;
  }

  /** The partition's generation, from the configuration in force. */
  get incarnation(): number {
    return this.#member.membership.configuration.incarnation;
  }

  get committedConfiguration(): ConfigurationAt {
    return this.#member.configurations.newestCommitted;
  }

  get firstIndex(): LogIndex {
    return this.#member.log.firstIndex;
  }

  get lastIndex(): LogIndex {
    return this.#member.log.lastIndex;
  }

  /** Like `LogReader.entries`, but includes entries that are not durable, and reads cached ones from memory. */
  entries(from: LogIndex, to: LogIndex, bytesMax: number): readonly Entry[] {
    return this.#member.log.entries(from, to, bytesMax);
  }

  get term(): Term {
    return this.#member.hardState.currentTerm;
  }

  get quiesced(): boolean {
    return this.#member.quiesced;
  }

  get removed(): boolean {
    return this.#member.removed;
  }

  /** A follower whose committed entries this term's leader has not matched yet, so it may have diverged. */
  get isUnverified(): boolean {
    const { role, commitIndex } = this.#member;
    return role.name === 'follower' && role.verifiedIndex === 0 && commitIndex > 0;
  }

  get lastTerm(): Term {
    return this.#member.log.lastTerm;
  }

  /** Undefined unless the entry is committed and still in the log. */
  committedTerm(index: LogIndex): Term | undefined {
    return index <= this.#member.commitIndex ? this.#member.log.term(index) : undefined;
  }

  status(): RaftStatus {
    const { replicaId, hardState, commitIndex, appliedIndex, log, membership, role, quiesced, removed } = this.#member;
    return {
      role: role.name,
      term: hardState.currentTerm,
      leader: leaderOf(this.#member),
      replicaId,
      votedFor: hardState.votedFor,
      commitIndex,
      appliedIndex,
      lastIndex: log.lastIndex,
      firstIndex: log.firstIndex,
      configuration: membership.configuration,
      quiesced,
      removed,
      transferee: (role.name === 'leader' && role.transfer?.to) || noReplica,
      progress: role.name === 'leader' ? role.progress.map((progress) => progress.status()) : [],
    };
  }

  transferLeadership(to: ReplicaId, extraTicks = 0): TransferResult {
    const member = this.#member;
    if (member.role.name !== 'leader') return { type: 'not_leader', leader: leaderOf(member) };
    wake(member);
    const result = transferLeadership(member, member.role, to, extraTicks);
    this.#invariants.check(member);
    return result;
  }

  hasSentTimeoutNow(replica: ReplicaId): boolean {
    const { role } = this.#member;
    return role.name === 'leader' && role.timeoutNowSentTo.has(replica);
  }

  changeConfiguration(change: ConfigurationChange): ChangeResult {
    const member = this.#member;
    if (member.role.name !== 'leader') return { type: 'not_leader', leader: leaderOf(member) };
    wake(member);
    const result = changeConfiguration(member, member.role, change);
    this.#invariants.check(member);
    return result;
  }

  leaderGone(leader: ReplicaId): boolean {
    const { role } = this.#member;
    if (role.name !== 'follower' || role.leader !== leader || leader === noReplica) return false;
    wake(this.#member);
    role.leaderGone = true;
    return isVoter(this.#member);
  }

  probeNonVoter(replica: ReplicaId): void {
    probeNonVoter(this.#member, replica);
    this.#invariants.check(this.#member);
  }

  get leaderIsGone(): boolean {
    const { role } = this.#member;
    return role.name === 'follower' && role.leaderGone;
  }

  stalled(): void {
    const member = this.#member;
    wake(member);
    const mayBeDeposed = member.role.name === 'leader' && member.membership.voterPeers.length > 0;
    if (mayBeDeposed) becomeFollower(member, member.hardState.currentTerm, noReplica);
    this.#invariants.check(member);
  }

  prepareShutdown(): void {
    this.#member.isShuttingDown = true;
  }

  wake(): void {
    if (this.#member.quiesced) wakeLeader(this.#member);
    wake(this.#member);
  }

  compact(through: LogIndex): void {
    const member = this.#member;
    // A snapshot was installed after the caller chose `through`.
    if (through < member.log.firstIndex) return;
    assert(through <= member.appliedIndex, () => `entry ${through} is not applied and can't be forgotten`);
    member.log.compact(through);
    member.durability.compacted(through);
    this.#invariants.check(member);
  }

  snapshotEnded(replica: ReplicaId): void {
    const member = this.#member;
    if (member.role.name === 'leader') snapshotEnded(member, member.role, replica);
  }

  installSnapshot(request: InstallSnapshot): InstallResult {
    wake(this.#member);
    const result = installSnapshot(this.#member, request);
    this.#invariants.check(this.#member);
    return result;
  }
}
