/**
 * One member of one Raft group as a deterministic state machine: inputs in, a `Ready` out. No I/O, no clock, no
 * randomness of its own. The rules of the roles are in `election.ts`, `follower.ts` and `leader.ts`.
 */
import { assert, unreachable } from '../../base/assert.ts';
import { emptyList } from '../../base/lists.ts';
import { Durability } from './durability.ts';
import {
  respondToVote,
  askStranger,
  campaign,
  countOwnVote,
  handlePreVoteRequest,
  handlePreVoteResponse,
  handleVoteRequest,
  handleTimeoutNow,
  handleVoteResponse,
  isLeaderAlive,
  isVoter,
  defersCampaign,
  refusePreVote,
  tickElection,
  wakeLeader,
} from './election.ts';
import { handleAppendEntries, handleHeartbeat, refuseOldLeader } from './follower.ts';
import { installSnapshot } from './install.ts';
import { Invariants } from './invariants.ts';
import {
  advanceCommit,
  changeConfiguration,
  committedBound,
  flushLeader,
  handleAppendEntriesResponse,
  handleHeartbeatResponse,
  maybeSendCommitNotices,
  propose,
  readIndex,
  readIndexWith,
  repeatReads,
  snapshotEnded,
  tickLeader,
} from './leader.ts';
import { RaftLog } from './log.ts';
import {
  adoptConfiguration,
  becomeFollower,
  findProgress,
  leaderOf,
  type Member,
  restartElectionTimer,
  sendWhenDurable,
} from './member.ts';
import { Configurations, isConfiguration, hasRemoved, membershipOf } from './membership.ts';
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

const none: readonly never[] = emptyList();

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
    const member = this.#member;
    const { role, log } = member;
    if (role.name === 'leader' && (role.replicationDue || role.reads.isRoundDue())) return true;
    if (member.messages.length > 0 || member.rareOutput !== undefined || member.configurationChanged) return true;
    if (member.commitIndex > member.applyingIndex && !isCommittedHeld(member)) return true;
    if (member.durability.isDue(log.lastIndex, member.hardState)) return true;
    return !isAnnounced(this.#announced, member);
  }

  ready(): Ready {
    const member = this.#member;
    if (member.role.name === 'leader') flushLeader(member, member.role);
    const { messages, rareOutput, configurationChanged } = member;
    if (messages.length > 0) member.messages = emptyList();
    member.rareOutput = undefined;
    member.configurationChanged = false;
    const ready: Ready = {
      messages,
      persist: takePersist(member),
      committed: takeCommitted(member),
      reads: rareOutput?.reads ?? none,
      readsRefused: rareOutput?.readsRefused ?? none,
      leadership: this.#takeLeadership(),
      snapshotsDue: rareOutput?.snapshotsDue ?? none,
      configuration: configurationChanged ? member.configurations.newest : undefined,
    };
    this.#invariants.check(member);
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

  askStranger(replica: ReplicaId): void {
    askStranger(this.#member, replica);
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

  #takeLeadership(): Leadership | undefined {
    if (isAnnounced(this.#announced, this.#member)) return undefined;
    this.#announced = leadershipOf(this.#member);
    return this.#announced;
  }
}

function newMember(options: RaftOptions): Member {
  const { replicaId, configuration, hardState, appliedIndex, limits, random } = options;
  assert(limits.electionTicksMin > limits.heartbeatTicks, 'the election timeout exceeds the heartbeat interval');
  assert(limits.electionTicksMax >= limits.electionTicksMin, 'election timeouts form a range');
  assert(limits.inflightMessagesMax > 0 && limits.inflightBytesMax > 0, 'the window limits are positive');
  const log = new RaftLog(options.log, limits.logCacheBytesMax);
  assert(appliedIndex >= log.firstIndex - 1, 'compacted entries are applied');
  const member: Member = {
    replicaId,
    limits,
    random,
    isConnected: options.isConnected ?? (() => true),
    log,
    durability: new Durability({ lastIndex: log.lastIndex, hardState }),
    configurations: new Configurations(configuration),
    membership: membershipOf(configuration.configuration, replicaId),
    isSettled: false,
    hardState,
    role: { name: 'follower', leader: noReplica, verifiedIndex: 0 as LogIndex, leaderGone: false },
    commitIndex: appliedIndex,
    applyingIndex: appliedIndex,
    appliedIndex,
    committedHeld: false,
    electionElapsed: 0,
    electionTimeout: 0,
    quiesced: false,
    isShuttingDown: false,
    // Applied configurations are committed, so a removal survives a restart.
    removed: hasRemoved(configuration.configuration, replicaId),
    messages: emptyList(),
    rareOutput: undefined,
    configurationChanged: false,
  };
  readConfigurations(member);
  restartElectionTimer(member);
  return member;
}

/** Loads the configurations in the unapplied part of the log, which are in force too. */
function readConfigurations(member: Member): void {
  const { log, configurations, appliedIndex, limits } = member;
  for (let next = (appliedIndex + 1) as LogIndex; next <= log.lastIndex;) {
    const entries = log.entries(next, log.lastIndex, limits.applyBytesMax);
    for (const entry of entries) if (isConfiguration(entry)) configurations.append(entry);
    next = (next + entries.length) as LogIndex;
  }
  adoptConfiguration(member);
  member.configurationChanged = false;
}

/** Checks the message's term (paper 5.1), then dispatches it. */
function receive(member: Member, message: Message): void {
  // Read each field once. With ten message shapes, V8 needs a slow lookup for every access.
  const { type, from, to, term } = message;
  // The message is misrouted, or is for an earlier replica on this node.
  if (to !== member.replicaId || from === member.replicaId) return;
  if (member.removed) {
    // A removed replica only notifies other removed replicas, which may have no other peer left to ask.
    maybeNotifyRemoved(member, message);
    return;
  }
  if (type === 'ReplicaRemoved') return handleRemoval(member);
  if (!acceptSender(member, message)) return;
  const { currentTerm } = member.hardState;
  if (term < currentTerm) {
    receiveStale(member, message);
    return;
  }
  if (term > currentTerm && !acceptTerm(member, message)) return;
  receiveCurrent(member, message);
}

/** A committed configuration has removed this replica. Stepping down fails its pending requests. */
function handleRemoval(member: Member): void {
  wake(member);
  becomeFollower(member, member.hardState.currentTerm, noReplica);
  member.removed = true;
}

/**
 * Filters messages from replicas outside the current configuration. The sender may have been added by an entry that has
 * not arrived yet. Its requests follow the usual rules (thesis 4.1), or lagging voters could never elect it. If it was
 * removed instead, it is notified. Its responses are ignored in both cases.
 */
function acceptSender(member: Member, message: Message): boolean {
  const { type, from } = message;
  switch (type) {
    case 'PreVoteRequest':
    case 'VoteRequest':
      return isPeer(member, from) || !maybeNotifyRemoved(member, message);
    case 'AppendEntriesResponse':
    case 'HeartbeatResponse':
      return isPeer(member, from);
    default:
      return true;
  }
}

function isPeer(member: Member, id: ReplicaId): boolean {
  return member.membership.peers.includes(id);
}

/** Responds to a vote request from a replica that a committed configuration has removed. */
function maybeNotifyRemoved(member: Member, { type, from: to }: Message): boolean {
  if (type !== 'PreVoteRequest' && type !== 'VoteRequest') return false;
  if (!hasRemoved(member.configurations.newestCommitted.configuration, to)) return false;
  const { replicaId: from, hardState } = member;
  sendWhenDurable(member, { type: 'ReplicaRemoved', from, to, term: hardState.currentTerm }, 0 as LogIndex);
  return true;
}

/** Rejects a request from an older term with the current term, which updates the sender. Drops stale responses. */
function receiveStale(member: Member, message: Message): void {
  switch (message.type) {
    case 'PreVoteRequest':
      refusePreVote(member, message);
      return;
    case 'VoteRequest':
      respondToVote(member, message, false);
      return;
    case 'AppendEntriesRequest':
    case 'Heartbeat':
      refuseOldLeader(member, message);
      return;
    case 'PreVoteResponse':
    case 'VoteResponse':
    case 'AppendEntriesResponse':
    case 'HeartbeatResponse':
    case 'TimeoutNow':
    case 'ReplicaRemoved':
      return;
    default:
      unreachable(message);
  }
}

/** Adopts a higher term if the message requires it. Returns false if the message must be ignored. */
function acceptTerm(member: Member, message: Message): boolean {
  switch (message.type) {
    case 'PreVoteRequest':
      // The pre-candidate has not entered this term.
      return !isLeaderAlive(member);
    case 'VoteRequest':
      if (isLeaderAlive(member) && !message.transfer) return false;
      break;
    case 'PreVoteResponse':
      // A grant carries the requested term. A rejection carries the responder's own.
      if (message.granted) return true;
      break;
    default:
      break;
  }
  becomeFollower(member, message.term, noReplica);
  return true;
}

function receiveCurrent(member: Member, message: Message): void {
  const { role } = member;
  switch (message.type) {
    case 'PreVoteRequest':
      handlePreVoteRequest(member, message);
      return;
    case 'PreVoteResponse':
      handlePreVoteResponse(member, message);
      return;
    case 'VoteRequest':
      handleVoteRequest(member, message);
      return;
    case 'VoteResponse':
      handleVoteResponse(member, message);
      return;
    case 'AppendEntriesRequest':
      handleAppendEntries(member, message);
      return;
    case 'AppendEntriesResponse':
      if (role.name === 'leader') handleAppendEntriesResponse(member, role, message);
      return;
    case 'Heartbeat':
      handleHeartbeat(member, message);
      return;
    case 'HeartbeatResponse':
      if (role.name === 'leader') handleHeartbeatResponse(member, role, message);
      return;
    case 'TimeoutNow':
      handleTimeoutNow(member);
      return;
    case 'ReplicaRemoved':
      return;
    default:
      unreachable(message);
  }
}

function takePersist(member: Member): Persist | undefined {
  const { log, durability, hardState } = member;
  if (!durability.isDue(log.lastIndex, hardState)) return undefined;
  const from = (durability.handedOutIndex + 1) as LogIndex;
  const entries = from <= log.lastIndex ? log.entries(from, log.lastIndex, Infinity) : none;
  return durability.handOut(entries, hardState);
}

/** The next batch of committed entries. The rest follows in later Readys. */
function takeCommitted(member: Member): readonly Entry[] {
  const { commitIndex, applyingIndex, log, limits } = member;
  if (commitIndex === applyingIndex || isCommittedHeld(member)) return none;
  const entries = log.entries((applyingIndex + 1) as LogIndex, commitIndex, limits.applyBytesMax);
  member.applyingIndex = (applyingIndex + entries.length) as LogIndex;
  return entries;
}

function isCommittedHeld({ committedHeld, role, appliedIndex }: Member): boolean {
  return committedHeld && !(role.name === 'leader' && appliedIndex >= role.termStartIndex);
}

/** While applying is paused, the backlog is unbounded, so it may be evicted and read from disk later. */
function evict(member: Member): void {
  const { log, durability, commitIndex, applyingIndex } = member;
  log.evict(Math.min(durability.durableIndex, isCommittedHeld(member) ? commitIndex : applyingIndex) as LogIndex);
}

function leadershipOf(member: Member): Leadership {
  return { role: member.role.name, term: member.hardState.currentTerm, leader: leaderOf(member) };
}

function isAnnounced(announced: Leadership, member: Member): boolean {
  return (
    announced.role === member.role.name &&
    announced.term === member.hardState.currentTerm &&
    announced.leader === leaderOf(member)
  );
}
