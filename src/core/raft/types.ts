/**
 * The inputs and outputs of the Raft core. Names follow the Raft paper (Ongaro and Ousterhout 2014), and Ongaro's
 * thesis for pre-vote, ReadIndex and membership changes. Comments in this folder cite them as "paper" and "thesis".
 */
declare const brand: unique symbol;
/** Exported, because the declaration of an inferred type must be able to name it. */
export interface Branded<Name extends string> {
  readonly [brand]: Name;
}
export type Brand<T, Name extends string> = T & Branded<Name>;

/** A term is 0 before the first election, and grows by one with each election. */
export type Term = Brand<number, 'Term'>;
/** The first entry of a log has index 1, so 0 means "before the first". */
export type LogIndex = Brand<number, 'LogIndex'>;
/** Identifies a replica within its group, from 1. Never reused: a node that rejoins after disk loss gets a new id. */
export type ReplicaId = Brand<number, 'ReplicaId'>;
/** No vote was cast, or no leader is known. */
export const noReplica = 0 as ReplicaId;

/** These numbers are stored and sent, so they must never change. */
export const EntryKind = { noop: 0, command: 1, configuration: 2 } as const;
export type EntryKind = (typeof EntryKind)[keyof typeof EntryKind];

/** One entry of the log. `body` is opaque to Raft: the same bytes go to the log, the wire and the disk. */
export interface Entry {
  readonly index: LogIndex;
  readonly term: Term;
  readonly kind: EntryKind;
  /** Empty for a no-op. Must not be modified once the core has it. */
  readonly body: Uint8Array;
}

/** Must be durable before any message that depends on it (paper, figure 2: "persistent state"). Written atomically. */
export interface HardState {
  readonly currentTerm: Term;
  /** `noReplica` when no vote was cast in `currentTerm`. */
  readonly votedFor: ReplicaId;
}

/**
 * A group's members. `votersOutgoing` is empty except during joint consensus (paper, section 6), when a quorum needs a
 * majority of both `voters` and `votersOutgoing`. Learners receive the log but do not vote.
 */
export interface Configuration {
  readonly voters: readonly ReplicaId[];
  readonly votersOutgoing: readonly ReplicaId[];
  readonly learners: readonly ReplicaId[];
  /**
   * The highest id ever assigned in this group. A new member gets the next one. Ids are never reused, so a committed
   * configuration is a tombstone for every id up to this one that it does not list.
   */
  readonly replicaIdMax: ReplicaId;
  /**
   * The partition's generation: 1 at bootstrap, and raised by a forced recovery or a restore. It never decreases, and
   * membership changes keep it.
   */
  readonly generation: number;
  /** The node of each member. Opaque to the core. */
  readonly hosts: ReadonlyMap<ReplicaId, string>;
}

/** A configuration and the index of its entry, which is 0 for the bootstrap configuration. */
export interface ConfigurationAt {
  readonly index: LogIndex;
  readonly configuration: Configuration;
}

export type ConfigurationChange =
  /** Adds a learner on `host`, with the next unused id. */
  | { readonly type: 'addLearner'; readonly host: string }
  | { readonly type: 'removeLearner'; readonly replicaId: ReplicaId }
  /** Keeps the members, and therefore every quorum. */
  | { readonly type: 'raiseGeneration'; readonly generation: number }
  /** Uses joint consensus. New voters must be reachable, caught-up learners. Omitted voters are removed. */
  | { readonly type: 'changeVoters'; readonly voters: readonly ReplicaId[] };

export type ChangeResult =
  | { readonly type: 'appended'; readonly index: LogIndex; readonly term: Term; readonly configuration: Configuration }
  | { readonly type: 'not_leader'; readonly leader: ReplicaId }
  /** Nothing was appended. `reason` is human-readable. */
  | { readonly type: 'refused'; readonly reason: string };

export type TransferResult =
  /** The transfer ends with a new leader, or is aborted after an election timeout. */
  | { readonly type: 'started' }
  /** The target is already the leader. */
  | { readonly type: 'done' }
  | { readonly type: 'not_leader'; readonly leader: ReplicaId }
  | { readonly type: 'refused'; readonly reason: string };

interface Envelope {
  /** Responses from a replica outside the current configuration are dropped. */
  readonly from: ReplicaId;
  /** A message for another id, such as an earlier replica on the same node, is dropped. */
  readonly to: ReplicaId;
  /** The sender's term; for a pre-vote, the term it would campaign in. */
  readonly term: Term;
}

/** Asks whether the receiver would grant a vote (thesis 9.6). Changes no state on the receiver. */
export interface PreVoteRequest extends Envelope {
  readonly type: 'PreVoteRequest';
  readonly lastLogIndex: LogIndex;
  readonly lastLogTerm: Term;
}

/** `term` is the requested term if granted, and the responder's own term otherwise. */
export interface PreVoteResponse extends Envelope {
  readonly type: 'PreVoteResponse';
  readonly granted: boolean;
}

export interface VoteRequest extends Envelope {
  readonly type: 'VoteRequest';
  readonly lastLogIndex: LogIndex;
  readonly lastLogTerm: Term;
  /** Set in a leadership transfer. The receiver ignores leader stickiness (thesis 4.2.3). */
  readonly transfer: boolean;
}

export interface VoteResponse extends Envelope {
  readonly type: 'VoteResponse';
  readonly granted: boolean;
  /** Opaque to the core, which sends 0: see `cluster/replica/expiry/log-clock.ts`. */
  readonly timeTerm: Term;
  readonly logTime: number;
}

export interface AppendEntriesRequest extends Envelope {
  readonly type: 'AppendEntriesRequest';
  readonly prevLogIndex: LogIndex;
  readonly prevLogTerm: Term;
  /** Consecutive from `prevLogIndex + 1`. A probe may have none. */
  readonly entries: readonly Entry[];
  readonly leaderCommit: LogIndex;
}

export interface AppendEntriesResponse extends Envelope {
  readonly type: 'AppendEntriesResponse';
  readonly success: boolean;
  /**
   * On success, the last index that matches and is durable. On rejection, the request's `prevLogIndex`, which lets the
   * leader recognize a stale response.
   */
  readonly index: LogIndex;
  /** On rejection, the highest index at which the logs may match, and its term (paper 5.3). On success, both are 0. */
  readonly hintIndex: LogIndex;
  readonly hintTerm: Term;
}

/** Asserts leadership, and carries a read round and the commit index, capped at the receiver's `matchIndex`. */
export interface Heartbeat extends Envelope {
  readonly type: 'Heartbeat';
  readonly leaderCommit: LogIndex;
  /** The leader's newest ReadIndex round; 0 when no read waits. A round is never reused within a term. */
  readonly readRound: number;
  /** Log time in ms. Opaque to the core, which sends 0. The sending replica fills it in. */
  readonly logTime: number;
  /** Opaque to the core, which sends 0: see `cluster/replica/read/freshness.ts`. */
  readonly freshIndex: LogIndex;
  readonly freshTime: number;
  /** The leader quiesces after this message. A follower with no entries above `leaderCommit` quiesces too. */
  readonly quiesce: boolean;
}

/** Confirms that the responder still follows the leader. It counts only if `term` is the leader's current term. */
export interface HeartbeatResponse extends Envelope {
  readonly type: 'HeartbeatResponse';
  /** Echoes the heartbeat's round. If the heartbeat was from an older term, it is 0, which confirms nothing. */
  readonly readRound: number;
  /** Echoes the heartbeat's log time, or is 0 like `readRound`. */
  readonly logTime: number;
  /** Opaque to the core, which sends 0. The responding replica fills it in from `ReplicaOptions.stamps`. */
  readonly termStamp: number;
}

/** Leadership transfer (thesis 3.10): tells an up-to-date voter to campaign at once, without a pre-vote. */
export interface TimeoutNow extends Envelope {
  readonly type: 'TimeoutNow';
}

/**
 * Tells a replica that it was removed. It stops permanently, and its data may be destroyed. This is sent only for a
 * committed configuration, because an uncommitted one could still be truncated.
 */
export interface ReplicaRemoved extends Envelope {
  readonly type: 'ReplicaRemoved';
}

export type Message =
  | PreVoteRequest
  | PreVoteResponse
  | VoteRequest
  | VoteResponse
  | AppendEntriesRequest
  | AppendEntriesResponse
  | Heartbeat
  | HeartbeatResponse
  | TimeoutNow
  | ReplicaRemoved;

/**
 * Ends a snapshot transfer (paper, figure 13): the state up to `index` is staged durably on the receiving node. That
 * node passes this to its core. It is never sent over the network.
 */
export interface InstallSnapshot extends Envelope {
  readonly type: 'InstallSnapshot';
  readonly index: LogIndex;
  readonly snapshotTerm: Term;
  readonly configuration: ConfigurationAt;
}

/** `not_needed`: the log already covers the snapshot, or its sender's term is stale. The staged data is dropped. */
export type InstallResult = 'installing' | 'not_needed';

/** The last entry that a snapshot covers. */
export interface SnapshotPoint {
  readonly index: LogIndex;
  readonly term: Term;
}

/** Reads the durable log synchronously and verifies it. Corruption throws, which stops the node. */
export interface LogReader {
  /** 1 until the log is compacted. */
  firstIndex(): LogIndex;
  /** Below `firstIndex` when the log is empty. */
  lastIndex(): LogIndex;
  /** Term at `index`, `firstIndex - 1` included; undefined outside. */
  term(index: LogIndex): Term | undefined;
  /** Entries from `from` to `to`, inclusive, limited to `bytesMax` bytes of bodies. Returns at least one. */
  entries(from: LogIndex, to: LogIndex, bytesMax: number): readonly Entry[];
}

/** The limits of one group. A tick lasts `raft.tickMs`. */
export interface RaftLimits {
  readonly heartbeatTicks: number;
  /** A follower waits a random number of ticks in [electionTicksMin, electionTicksMax] before it campaigns. */
  readonly electionTicksMin: number;
  readonly electionTicksMax: number;
  /** Limits the body bytes in one AppendEntries. A larger entry is sent alone, so that it cannot block the log. */
  readonly appendBytesMax: number;
  /** The window of unacknowledged AppendEntries per follower, in messages and in body bytes. */
  readonly inflightMessagesMax: number;
  readonly inflightBytesMax: number;
  /** A learner may become a voter when it lacks no more entries than this. */
  readonly promotionLagMax: number;
  /** A leader transfers leadership once its disk has stalled for this many ticks while another voter's is ahead. */
  readonly diskBehindTicksMax: number;
  /** Idle ticks after which a leader quiesces its group. 0 disables quiescence. */
  readonly quiesceTicks: number;
  /** A leader refuses proposals beyond this many uncommitted body bytes, which bounds its log without a quorum. */
  readonly uncommittedBytesMax: number;
  /** Limits the body bytes that one Ready delivers to apply, so that catching up does not block the event loop. */
  readonly applyBytesMax: number;
  /** Body bytes of durable entries kept in memory for followers and apply. Entries not yet durable are always kept. */
  readonly logCacheBytesMax: number;
}

/** One atomic write, in order: install, truncate, append, hard state, compact. Writes complete in FIFO order. */
export interface Persist {
  /** Numbers this replica's writes, from 1. */
  readonly sequence: number;
  readonly hardState: HardState | undefined;
  /** Replaces the whole log with a snapshot that ends here, before the other steps. Entries may follow it. */
  readonly install: SnapshotPoint | undefined;
  /** Stored entries from here on are replaced. */
  readonly truncateFrom: LogIndex | undefined;
  /** Stored entries up to and including this one are deleted. */
  readonly compactThrough: LogIndex | undefined;
  readonly entries: readonly Entry[];
  /** Messages that depend on this write. Do not send them directly: `persisted` returns those that are still valid. */
  readonly messagesAfterPersist: readonly Message[];
}

/** A read for which a quorum has confirmed the leadership. Serve it once `index` is applied. */
export interface ReadState {
  readonly context: number;
  readonly index: LogIndex;
}

/** The work that the core hands to its caller. */
export interface Ready {
  /** These depend on no pending write, so the caller may send them at once. */
  readonly messages: readonly Message[];
  readonly persist: Persist | undefined;
  /** Consecutive entries to apply, each delivered once. They are committed, but may not be durable locally yet. */
  readonly committed: readonly Entry[];
  readonly reads: readonly ReadState[];
  /** The contexts of reads that will never be confirmed, because this member lost its leadership. */
  readonly readsRefused: readonly number[];
  /** Set when role, term or known leader changed since the last Ready. */
  readonly leadership: Leadership | undefined;
  /** Followers that need compacted entries. Send each a snapshot, then call `snapshotEnded`. */
  readonly snapshotsDue: readonly ReplicaId[];
  /** Set when the configuration in force changed since the last Ready, including by a truncation. */
  readonly configuration: ConfigurationAt | undefined;
}

export interface Leadership {
  readonly role: RoleName;
  readonly term: Term;
  /** `noReplica` when none is known. */
  readonly leader: ReplicaId;
}

export type RoleName = 'follower' | 'preCandidate' | 'candidate' | 'leader';

export type ProposeResult =
  | { readonly type: 'appended'; readonly index: LogIndex; readonly term: Term }
  | { readonly type: 'not_leader'; readonly leader: ReplicaId }
  /** `uncommittedBytesMax` is reached. Nothing was appended, so the caller can retry later. */
  | { readonly type: 'overloaded' }
  /** A leadership transfer is in progress. Nothing was appended, so the caller can retry at the next leader. */
  | { readonly type: 'transferring' };

export interface ProgressStatus {
  readonly replicaId: ReplicaId;
  readonly matchIndex: LogIndex;
  readonly nextIndex: LogIndex;
  readonly state: 'probe' | 'replicate' | 'snapshot';
  /** The follower responded within the last one to two minimum election timeouts. */
  readonly recentlyActive: boolean;
}

export interface RaftStatus extends Leadership {
  readonly replicaId: ReplicaId;
  readonly votedFor: ReplicaId;
  readonly commitIndex: LogIndex;
  readonly appliedIndex: LogIndex;
  readonly lastIndex: LogIndex;
  readonly firstIndex: LogIndex;
  readonly configuration: Configuration;
  /** A quiesced member ignores ticks and sends no heartbeats. */
  readonly quiesced: boolean;
  /** A committed configuration has removed this replica. */
  readonly removed: boolean;
  /** The target of the leadership transfer in progress, or `noReplica`. */
  readonly transferee: ReplicaId;
  /** Empty unless this member leads, because only a leader tracks its peers. */
  readonly progress: readonly ProgressStatus[];
}

export interface RaftOptions {
  readonly replicaId: ReplicaId;
  /** The configuration in force at `appliedIndex`. Later ones are read from the log. */
  readonly configuration: ConfigurationAt;
  readonly hardState: HardState;
  readonly log: LogReader;
  /** The state machine's last applied index. Entries up to it are not delivered again. */
  readonly appliedIndex: LogIndex;
  readonly limits: RaftLimits;
  /** Returns a uniform number in [0, 1). The core has no other source of randomness, so a simulation replays. */
  readonly random: () => number;
  /** Whether messages can be sent to a member's node. The caller must `wake` when that changes. Default: always. */
  readonly isConnected?: (replica: ReplicaId) => boolean;
}

/**
 * One group member as a deterministic state machine. The caller provides input with `step`, `tick`, `propose` and
 * `readIndex`, carries out the work from `ready`, and reports back with `persisted` and `applied`.
 */
export interface RaftCore {
  step(message: Message): void;
  tick(): void;
  /** Starts a (pre-)election at once instead of waiting for the timeout. Does nothing on a leader. */
  campaign(): void;
  propose(kind: EntryKind, body: Uint8Array): ProposeResult;
  /**
   * Requests a read index. Returns false and does nothing on a non-leader. `context` must increase with each call. A
   * round that needs only one follower avoids those that are `distant`.
   */
  readIndex(context: number, distant?: readonly ReplicaId[]): boolean;
  /**
   * On a leader, the index for a read that only `replica` has to confirm, by showing that it is still in this term.
   * Undefined if the two are not a quorum, or if the term's no-op is not committed yet.
   */
  readIndexWith(replica: ReplicaId): LogIndex | undefined;
  /** Asks all voters to confirm the pending reads, in case a request was lost. Returns false if there are none. */
  repeatReads(): boolean;
  /**
   * On a leader, tells the followers that `isWatching` of commits that they do not know yet. Call it whenever no Ready
   * is left: entries that are about to be sent carry the commit index anyway, and a slow follower can be told only after
   * its own acknowledgement.
   */
  maybeSendCommitNotices(isWatching: (follower: ReplicaId, sentCommitIndex: LogIndex) => boolean): boolean;
  /** On a leader, an upper bound on every index committed so far. Valid once a quorum confirms the leadership. */
  committedBound(): LogIndex | undefined;
  hasReady(): boolean;
  ready(): Ready;
  /**
   * Pauses applying while `isHeld`: committed entries stay in the log, and need not stay in memory. A leader that has
   * applied its no-op is exempt, because it proposed all later entries itself and clients are waiting for them.
   */
  holdCommitted(isHeld: boolean): void;
  /** Reports a write as durable. Returns the messages to send now: none after a term change or a truncation. */
  persisted(persist: Persist): readonly Message[];
  /** Reports that the process of `replica` restarted. A leader discards that replica's earlier acknowledgements. */
  peerRestarted(replica: ReplicaId): void;
  /** Everything up to `index` is in the state machine. */
  applied(index: LogIndex): void;
  /** Transfers leadership to another voter (thesis 3.10). */
  transferLeadership(to: ReplicaId, extraTicks?: number): TransferResult;
  /**
   * Whether this leader has sent TimeoutNow to `replica` in this term. If so, that replica may still win an election.
   * If not, an aborted transfer to it can have no effect.
   */
  hasSentTimeoutNow(replica: ReplicaId): boolean;
  /** Changes the members. One change at a time, and only on a leader that has committed an entry of its term. */
  changeConfiguration(change: ConfigurationChange): ChangeResult;
  /**
   * Hints that the process of `leader` is dead, which ends leader stickiness. Returns whether this member is a voter
   * that followed it, and so may campaign before its election timeout.
   */
  leaderGone(leader: ReplicaId): boolean;
  /**
   * If there is no leader, requests a pre-vote from a reported member that is no voter in the local configuration.
   * This is how a replica learns of its removal when all the voters that it knows have been removed too.
   */
  probeNonVoter(replica: ReplicaId): void;
  /** `leaderGone` was reported for this member's leader, which has sent nothing since. */
  readonly leaderIsGone: boolean;
  readonly term: Term;
  /** The node stalled for too long to rely on its leadership. A leader steps down, unless it is the only voter. */
  stalled(): void;
  /** Reports that the node is shutting down. This member then campaigns only after a long time without a leader. */
  prepareShutdown(): void;
  /** Wakes a quiesced group, because a connection to a member was lost or established. */
  wake(): void;
  /** Discards the log up to and including `through`, which must be applied, with its state durable. */
  compact(through: LogIndex): void;
  /** Reports that a snapshot transfer to `replica` succeeded or failed. The leader probes for its position. */
  snapshotEnded(replica: ReplicaId): void;
  installSnapshot(request: InstallSnapshot): InstallResult;
  status(): RaftStatus;
}
