/**
 * The state of one group member, and its role transitions. `raft.ts` feeds it inputs. The rules of each role are in
 * `election.ts`, `follower.ts` and `leader.ts`.
 */
import { assert } from '../../base/assert.ts';
import { appended } from '../../base/lists.ts';
import type { Durability } from './durability.ts';
import type { RaftLog } from './log.ts';
import { type Configurations, isConfiguration, hasRemoved, type Membership, membershipOf } from './membership.ts';
import { Progress } from './progress.ts';
import { ReadRounds } from './reads.ts';
import {
  type Entry,
  EntryKind,
  type HardState,
  type LogIndex,
  type Message,
  noReplica,
  type RaftLimits,
  type ReadState,
  type ReplicaId,
  type Term,
} from './types.ts';

export interface Follower {
  readonly name: 'follower';
  /** `noReplica` until a message from this term's leader arrives. */
  leader: ReplicaId;
  /** The log is known to match this term's leader up to here, so that leader never truncates at or below it. */
  verifiedIndex: LogIndex;
  /** The leader's process is known to be dead, so leader stickiness does not apply. */
  leaderGone: boolean;
}

export interface PreCandidate {
  readonly name: 'preCandidate';
  readonly votes: Map<ReplicaId, boolean>;
}

export interface Candidate {
  readonly name: 'candidate';
  /** Each voter's first response. The candidate's own vote is added once it is durable. */
  readonly votes: Map<ReplicaId, boolean>;
}

/** A leadership transfer in progress (thesis 3.10). The leader appends nothing meanwhile. */
export interface Transfer {
  readonly to: ReplicaId;
  elapsedTicks: number;
  /** TimeoutNow was sent since the last heartbeat. */
  timeoutNowSent: boolean;
}

export interface Leader {
  readonly name: 'leader';
  /** Tracks each peer. The leader has no entry, because its own match index is `durability.durableIndex`. */
  progress: readonly Progress[];
  transfer: Transfer | undefined;
  /** Replicas sent TimeoutNow in this term. The message may arrive late, even after the transfer was aborted. */
  readonly timeoutNowSentTo: Set<ReplicaId>;
  idleTicks: number;
  /** The index of the term's no-op. Entries from here on are of this term, and those before are of earlier terms. */
  readonly termStartIndex: LogIndex;
  readonly reads: ReadRounds;
  /** Body bytes of this term's entries above the commit index. */
  uncommittedBytes: number;
  /** The ticks that have passed in the current heartbeat interval. */
  heartbeatElapsed: number;
  /** The last log index at the end of the previous heartbeat interval. */
  heartbeatIndex: LogIndex;
  /** All followers accepted entries in the previous heartbeat interval. */
  acceptedEntries: boolean;
  /** Followers accept entries steadily, so heartbeats are suppressed. */
  suppressHeartbeats: boolean;
  /** Ticks for which this leader's disk has been stalled while another voter's durable log was ahead. */
  overtakenTicks: number;
  /** A follower may need entries. Handled once per Ready, so that proposals are batched. */
  replicationDue: boolean;
}

export type Role = Follower | PreCandidate | Candidate | Leader;

export interface Member {
  readonly replicaId: ReplicaId;
  readonly limits: RaftLimits;
  readonly random: () => number;
  readonly isConnected: (replica: ReplicaId) => boolean;
  readonly log: RaftLog;
  readonly durability: Durability;
  readonly configurations: Configurations;
  /** Follows the newest configuration in the log, which is in force even before it is committed. */
  membership: Membership;
  /** The newest configuration is committed, is not joint, and has this member as a voter. Fast paths rely on it. */
  isSettled: boolean;
  /** `currentTerm` and `votedFor`. Replaced rather than mutated, because pending writes refer to it. */
  hardState: HardState;
  role: Role;
  /** Only committed entries are applied, so appliedIndex <= applyingIndex <= commitIndex <= log.lastIndex. */
  commitIndex: LogIndex;
  /** The last entry that a Ready has delivered. The caller may apply it later, but never gets it twice. */
  applyingIndex: LogIndex;
  /** The last entry that the caller has reported as applied. The log is never compacted beyond it. */
  appliedIndex: LogIndex;
  /** See `RaftCore.holdCommitted`. */
  committedHeld: boolean;
  /** Ticks since the last leader contact or granted vote (follower), campaign start, or quorum check (leader). */
  electionElapsed: number;
  /** The timeout in ticks. It is drawn again for each campaign, so that split votes do not repeat. */
  electionTimeout: number;
  /** A quiesced member ignores ticks until it is woken. */
  quiesced: boolean;
  /** The node is shutting down, so this member lets other voters campaign first. */
  isShuttingDown: boolean;
  /** A committed configuration has removed this member. It never votes, campaigns or leads again. */
  removed: boolean;
  /** Messages for the next Ready that need not wait for the disk. */
  messages: Message[];
  /** Output that few Readys have. It is allocated on demand, so that the others cost nothing. */
  rareOutput: RareOutput | undefined;
  configurationChanged: boolean;
}

export interface RareOutput {
  readonly reads: ReadState[];
  readonly readsRefused: number[];
  snapshotsDue: ReplicaId[];
}

/** The caller must add to the result, because its mere existence makes `hasReady` true. */
export function rareOutputOf(member: Member): RareOutput {
  return (member.rareOutput ??= { reads: [], readsRefused: [], snapshotsDue: [] });
}

export function findProgress({ progress }: Leader, id: ReplicaId): Progress | undefined {
  return progress.find(({ replicaId }) => replicaId === id);
}

export function leaderOf(member: Member): ReplicaId {
  if (member.role.name === 'leader') return member.replicaId;
  return member.role.name === 'follower' ? member.role.leader : noReplica;
}

/** Queues a message for the next Ready. Use `sendWhenDurable` if it depends on this member's term, vote or log. */
export function send(member: Member, message: Message): void {
  member.messages = appended(member.messages, message);
}

/**
 * Sends a message once the current term and vote, and the log up to `logIndex`, are durable. Writes complete in order,
 * so it is enough to wait for the next one.
 */
export function sendWhenDurable(member: Member, message: Message, logIndex: LogIndex): void {
  const { durability } = member;
  if (durability.holds(member.hardState) && logIndex <= durability.durableIndex) send(member, message);
  else durability.hold(message);
}

export function commitTo(member: Member, index: LogIndex): void {
  if (index <= member.commitIndex) return;
  assert(index <= member.log.lastIndex, () => `commit index ${index} beyond the log's end ${member.log.lastIndex}`);
  member.commitIndex = index;
  if (member.isSettled) return;
  // A removed leader continues until it has notified the others: see `afterCommit` in `leader.ts`.
  for (const { configuration } of member.configurations.committed(index)) {
    if (member.role.name !== 'leader' && hasRemoved(configuration, member.replicaId)) member.removed = true;
  }
  member.isSettled = isSettled(member);
}

function isSettled({ configurations, membership, replicaId }: Member): boolean {
  const { voters, votersOutgoing } = membership.configuration;
  const isCommitted = configurations.newest === configurations.newestCommitted;
  return isCommitted && votersOutgoing.length === 0 && voters.includes(replicaId);
}

/** Switches to the newest configuration, after one was appended, truncated or installed. */
export function adoptConfiguration(member: Member): void {
  const { role, log } = member;
  member.membership = membershipOf(member.configurations.newest.configuration, member.replicaId);
  member.isSettled = isSettled(member);
  member.configurationChanged = true;
  if (role.name !== 'leader') return;
  const { peers } = member.membership;
  const staying = role.progress.filter(({ replicaId }) => peers.includes(replicaId));
  const newcomers = peers.filter((id) => findProgress(role, id) === undefined);
  role.progress = [...staying, ...newcomers.map((id) => newProgress(member, id, log.lastIndex))];
}

function newProgress(member: Member, id: ReplicaId, nextIndex: LogIndex): Progress {
  const { limits, membership, configurations } = member;
  const progress = new Progress(id, nextIndex, limits);
  // A voter is never held, because a quorum may need it. It was already a learner in a committed configuration.
  const isLearner = membership.configuration.learners.includes(id);
  progress.held = isLearner && !configurations.newestCommitted.configuration.hosts.has(id);
  return progress;
}

/** `term` is at least the current term. A leader that steps down rejects its pending reads. */
export function becomeFollower(member: Member, term: Term, leader: ReplicaId): void {
  const { role } = member;
  if (role.name === 'leader') {
    const output = rareOutputOf(member);
    output.readsRefused.push(...role.reads.contexts());
    output.snapshotsDue = [];
    restartElectionTimer(member);
  }
  enterTerm(member, term);
  member.quiesced = false;
  member.role = { name: 'follower', leader, verifiedIndex: 0 as LogIndex, leaderGone: false };
}

/** Thesis 9.6: a pre-candidate keeps its term and vote, so that a campaign that cannot win disrupts nothing. */
export function becomePreCandidate(member: Member): PreCandidate {
  assert(member.role.name !== 'leader' && !member.removed, 'neither a leader nor a removed replica campaigns');
  restartElectionTimer(member);
  const role: PreCandidate = { name: 'preCandidate', votes: new Map() };
  member.role = role;
  return role;
}

/** Paper 5.2: increments the term and votes for itself. Both must be durable before it requests votes. */
export function becomeCandidate(member: Member): Candidate {
  assert(member.role.name === 'preCandidate', 'only a pre-candidate becomes candidate');
  restartElectionTimer(member);
  enterTerm(member, (member.hardState.currentTerm + 1) as Term);
  castVote(member, member.replicaId);
  const role: Candidate = { name: 'candidate', votes: new Map() };
  member.role = role;
  return role;
}

/** Appends a no-op: a leader learns the commit index only by committing an entry of its term (paper 5.4.2, 8). */
export function becomeLeader(member: Member): Leader {
  const { log, hardState } = member;
  assert(member.role.name === 'candidate', 'only a candidate becomes leader');
  assert(member.durability.holds(hardState), 'a leader owns a durable term and vote');
  const termStartIndex = (log.lastIndex + 1) as LogIndex;
  const role: Leader = {
    name: 'leader',
    progress: member.membership.peers.map((peer) => newProgress(member, peer, termStartIndex)),
    transfer: undefined,
    timeoutNowSentTo: new Set(),
    idleTicks: 0,
    termStartIndex,
    reads: new ReadRounds(),
    uncommittedBytes: 0,
    heartbeatElapsed: 0,
    heartbeatIndex: termStartIndex,
    acceptedEntries: false,
    suppressHeartbeats: false,
    overtakenTicks: 0,
    replicationDue: true,
  };
  member.role = role;
  member.electionElapsed = 0;
  appendOwn(member, EntryKind.noop, new Uint8Array(0));
  return role;
}

export function appendOwn(member: Member, kind: EntryKind, body: Uint8Array): Entry {
  const index = (member.log.lastIndex + 1) as LogIndex;
  const entry: Entry = { index, term: member.hardState.currentTerm, kind, body };
  member.log.append(entry);
  if (isConfiguration(entry)) {
    member.configurations.append(entry);
    adoptConfiguration(member);
  }
  return entry;
}

export function castVote(member: Member, candidate: ReplicaId): void {
  member.hardState = { currentTerm: member.hardState.currentTerm, votedFor: candidate };
}

function enterTerm(member: Member, term: Term): void {
  if (term === member.hardState.currentTerm) return;
  assert(term > member.hardState.currentTerm, 'terms never decrease');
  member.hardState = { currentTerm: term, votedFor: noReplica };
  member.durability.forgetHeld();
}

/** Paper 5.2: random timeouts make split votes rare. In [electionTicksMin, electionTicksMax]. */
export function restartElectionTimer(member: Member): void {
  const { electionTicksMin, electionTicksMax } = member.limits;
  const spread = Math.floor(member.random() * (electionTicksMax - electionTicksMin + 1));
  member.electionElapsed = 0;
  member.electionTimeout = electionTicksMin + spread;
}
