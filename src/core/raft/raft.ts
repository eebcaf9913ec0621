/**
 * The Raft core: one member of one group as a deterministic state machine. It has no I/O, no clock and no randomness of
 * its own, so a simulation can replay it. docs/internals/raft.md explains the protocol.
 *
 * The caller, `cluster/replica/driver.ts`, runs this loop. `RaftCore` in `types.ts` is the interface.
 * 1. It provides input with `step`, `tick`, `propose` and `readIndex`. These only change memory.
 * 2. While `hasReady`, it takes a `Ready`, sends its messages, starts its disk write and applies its committed entries.
 * 3. It reports back with `applied`, and with `persisted`, which returns the messages that waited for that write.
 *
 * `Raft` is a thin layer over one `Member` record, which the functions in the other files change:
 * - `member.ts` defines that record and the transitions between roles. `start.ts` builds it from the stored state.
 * - `receive.ts` checks a message's sender and term, and passes it to `election.ts`, `follower.ts` or `leader.ts`.
 * - `leader.ts` tracks each follower with `progress.ts`, and pending reads with `reads.ts`. It also calls
 *   `reconfiguration.ts`, `transfer.ts`, `slow-disk.ts` and `quiescence.ts`.
 * - `install.ts` accepts a snapshot, and `divergence.ts` detects a leader that contradicts committed entries.
 * - `log.ts` holds the entries, and `membership.ts` the configurations among them. `quorum.ts` computes majorities.
 * - `durability.ts` tracks the writes in flight, and holds the messages that depend on them.
 * - `ready.ts` collects the output.
 *
 * The core guarantees the following. `invariants.ts` checks the member's state after every step and before a `Ready` is
 * returned, in production too.
 * - A vote, vote request or acknowledgement leaves only once the state that it describes is durable.
 * - The term and the commit index never decrease, and appliedIndex <= commitIndex <= lastIndex.
 * - Each committed entry is delivered once and in order, unless a snapshot replaces it.
 *
 * In return, the caller must complete writes atomically and in order. It must also never make applied state durable
 * before its entries, because a committed entry may be durable on a quorum but not yet on this member.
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
  /** The role, term and leader that the caller was last told. A Ready reports them again only if they have changed. */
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
    // Probe the restarted follower at once. The probe also tells it who the leader is.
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

  /** The partition's generation, which a forced recovery or a restore raises. It is part of the configuration. */
  get generation(): number {
    return this.#member.membership.configuration.generation;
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

  /**
   * True on a follower that has committed entries, but has not matched its log with this term's leader yet. Until
   * then, it cannot tell whether the two logs have diverged.
   */
  get isUnverified(): boolean {
    const { role, commitIndex } = this.#member;
    return role.name === 'follower' && role.verifiedIndex === 0 && commitIndex > 0;
  }

  get lastTerm(): Term {
    return this.#member.log.lastTerm;
  }

  /** The term of the entry at `index`. Undefined unless that entry is committed and still in the log. */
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
    // The entries are already gone if a snapshot was installed after the caller chose `through`.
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
