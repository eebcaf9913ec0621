/**
 * One member of one Raft group: connects the pure core to storage, the network and clients.
 *
 * Inputs wait in a mailbox and wake the replica. The node calls `drive` once per event loop turn on every woken
 * replica, and then flushes the transport and storage once for all of them. `components.ts` builds the parts it calls.
 */
import { appended, emptyList } from '../../base/lists.ts';
import { ownsKey, type RangeRecord } from '../../core/kv/range-record.ts';
import type { RestoreRecord } from '../../core/kv/restore-record.ts';
import { revisionOf } from '../../core/kv/revision.ts';
import type { TransactionId } from '../../core/kv/intents.ts';
import type { LeaseId } from '../../core/kv/leases.ts';
import type { MachineState } from '../../core/kv/types.ts';
import type { LeaderHint, NodeId, PartitionId, ReplicaDescriptor } from '../../core/ports/ids.ts';
import type { InstallOutcome, SnapshotId, SnapshotWanted, StagedSnapshot } from '../../core/ports/snapshot.ts';
import type {
  ChangeResult,
  Configuration,
  ConfigurationAt,
  ConfigurationChange,
  Leadership,
  LogIndex,
  Message,
  Persist,
  RaftStatus,
  Ready,
  ReplicaId,
} from '../../core/raft/types.ts';
import type { PendingInstall } from './applier.ts';
import type { ChangeLog } from './change-log.ts';
import { type Components, createComponents } from './components.ts';
import { EarlyCampaign } from './early-campaign.ts';
import type { LogClock } from './expiry/log-clock.ts';
import type { ReplicaLeadership } from './leadership.ts';
import type { AppliedRead } from './read/applied-read.ts';
import { observe, type Observation } from './read/collections.ts';
import type { PeerStamp } from '../stamps/confirmers.ts';
import type { LogByteLimits } from './log-compactor.ts';
import type { Driven, LogEnd, ReplicaOptions, ReplicaOutcome, ReplicaQueues, StaleRead } from './options.ts';
import type { ReadQuery, WaitingRead } from './pending.ts';
import type { WriteOptions } from './write/lock-queue.ts';
import type { SplitAccess } from './write/split-access.ts';
import type { TransactionIds } from './write/transaction-ids.ts';
import type { WriteHold } from './write/write-hold.ts';

export class Replica implements Driven {
  isWaiting = false;
  readonly partition: PartitionId;
  readonly replicaId: ReplicaId;
  readonly leadership: Pick<ReplicaLeadership, 'transfer' | 'transferStanding' | 'successor' | 'wasAskedToTransfer'>;
  /** The changes made by applied entries, for watchers. */
  readonly changes: ChangeLog;
  readonly subscriptions: Pick<Components['subscriptions'], 'add'>;
  readonly notices: Pick<Components['notices'], 'reported'>;
  readonly writeHold: Pick<WriteHold, 'begin'>;
  readonly split: Omit<SplitAccess, 'applied'>;
  readonly catchUp: Pick<Components['catchUp'], 'isMetering' | 'holds' | 'lagBytes'>;
  readonly transactionIds: TransactionIds;
  readonly guards: Components['guards'];
  readonly #options: ReplicaOptions;
  readonly #parts: Components;
  readonly #earlyCampaign: EarlyCampaign;
  #stopped = false;
  #removalReported = false;

  // The mailbox. Proposals, reads and ticks are queued in their components.
  #messages: Message[] = emptyList();
  /** Completed log writes, oldest first. */
  #durable: Persist[] = emptyList();
  /** Set when one of the rare events below has arrived, or an early campaign is due. */
  #hasEvents = false;
  readonly #snapshotsEnded: ReplicaId[] = [];
  readonly #installs: PendingInstall[] = [];
  readonly #gonePeers: NodeId[] = [];
  #stalled = false;

  constructor(options: ReplicaOptions) {
    const { partition, self, clock, limits } = options;
    this.partition = partition;
    this.replicaId = self.replicaId;
    this.#options = options;
    this.#parts = createComponents(options, () => this.#wake());
    this.leadership = this.#parts.leadership;
    this.changes = this.#parts.changes;
    this.subscriptions = this.#parts.subscriptions;
    this.notices = this.#parts.notices;
    this.writeHold = this.#parts.writeHold;
    this.split = this.#parts.split;
    this.catchUp = this.#parts.catchUp;
    this.transactionIds = this.#parts.transactionIds;
    this.guards = this.#parts.guards;
    this.#earlyCampaign = new EarlyCampaign({
      raft: this.#parts.raft,
      partition,
      self: self.replicaId,
      clock,
      delayMs: limits.earlyCampaignDelayMs,
      farthestMs: options.farthestMs,
      wake: () => this.#wakeForEvent(),
    });
  }

  /** Runs one turn. Throws on a broken invariant, a corrupt record or a command of an unknown version. */
  drive(): void {
    if (this.#stopped) return;
    const { raft, applier, reads, subscriptions, notices, writeHold } = this.#parts;
    const appliedBefore = applier.state.appliedIndex;
    this.#takeMail();
    for (let round = 0; ; round += 1) {
      applier.checkBackpressure();
      if (!raft.hasReady() && !raft.maybeSendCommitNotices(notices.isDue)) break;
      if (round === this.#options.limits.readiesPerTurnMax) {
        this.#wake();
        break;
      }
      this.#handleReady(raft.ready());
    }
    if (reads.hasPending) reads.serveReady();
    if (applier.state.appliedIndex !== appliedBefore) subscriptions.wake();
    writeHold.advance();
    // A removed replica first sends its last messages, which transfer leadership and notify other removed members.
    if (raft.removed && !this.#removalReported && !raft.hasReady()) {
      this.#removalReported = true;
      this.#options.onRemoved();
    }
  }

  /** Stops for good and responds to every waiting request. `detail` explains the writes whose outcome is unknown. */
  stop(detail = 'The node stopped before the write was known to be committed.'): void {
    const { subscriptions, sweeper, leases, quotas, locks, proposals, reads, gate } = this.#parts;
    this.#stopped = true;
    this.#options.stamps?.termEntered();
    subscriptions.stop();
    for (const { done } of this.#installs.splice(0)) done('stopped');
    this.#earlyCampaign.cancel();
    sweeper.stop();
    leases.stop();
    quotas.reset();
    locks.clear();
    proposals.stop(detail);
    reads.stop();
    gate.stop();
    this.#parts.catchUp.reset();
  }

  // Requests. `answer` is called exactly once, at most a tick after `deadlineAt`.

  /** Proposes an encoded command. The log takes ownership of `body`. */
  propose(body: Buffer, deadlineAt: number, answer: (outcome: ReplicaOutcome) => void, options?: WriteOptions): void {
    this.#parts.gate.write(body, deadlineAt, answer, options);
  }

  /** A linearizable read. */
  read(query: ReadQuery, deadlineAt: number, answer: (outcome: ReplicaOutcome) => void, failOnStall?: boolean): void {
    this.#parts.gate.read({ query, deadlineAt, answer, failOnStall });
  }

  /** Like `read`, but runs at once if `stamp` confirms this leader. It then throws a StorageCorruption. */
  readWithStamp(read: WaitingRead<ReplicaOutcome>, stamp: PeerStamp | undefined): void {
    this.#parts.gate.read(read, stamp);
  }

  isConfirmableBy(nodeId: NodeId): boolean {
    return this.#parts.reads.isConfirmableBy(nodeId);
  }

  /** Reads the local state in any role. Undefined if the replica has stopped or has not applied anything yet. */
  staleRead(key: Uint8Array): StaleRead | undefined {
    if (this.#stopped || this.machineState().appliedIndex === 0) return undefined;
    // A quiesced follower gets no heartbeats. Waking it gives later reads a tighter bound on staleness.
    this.#unquiesce();
    const found = this.#parts.readStale(key);
    this.#parts.largeValues.noteRead(found.record);
    return found;
  }

  /** See `PrefetchGate.beforeStaleRead` and `LargeValues`. Throws a StorageCorruption. */
  beforeStaleRead(key: Uint8Array, deadlineAt: number): Promise<unknown> | undefined {
    const { gate, largeValues } = this.#parts;
    const prefetching = gate.beforeStaleRead(key, deadlineAt);
    return (
      prefetching ?? (largeValues.areRead && !this.#stopped ? largeValues.takeTurn([key], { deadlineAt }) : undefined)
    );
  }

  /** Reads the applied state without confirming leadership. Undefined unless this replica believes it leads. */
  appliedRead(key: Uint8Array, lease: LeaseId): (AppliedRead & { readonly term: number }) | undefined {
    const { leadership, readApplied } = this.#parts;
    const found = !this.#stopped && leadership.leads ? readApplied(key, lease) : undefined;
    return found && { ...found, term: leadership.term };
  }

  /** The versions of keys as applied here, in any role, unless they are cold. Throws a StorageCorruption. */
  observe(keys: readonly Uint8Array[]): Observation | undefined {
    const { raft, applier, gate } = this.#parts;
    const point = { incarnation: raft.incarnation, index: applier.state.appliedIndex };
    if (this.#stopped || point.index === 0 || keys.some((key) => gate.isHeaderCold(key))) return undefined;
    // Safety: what a child holds before it opens was never the state of its keys.
    if (!keys.every((key) => ownsKey(this.range(), key))) return undefined;
    return observe(this.#options.storage.state(this.partition), point, keys);
  }

  /** See `RaftCore.changeConfiguration`. */
  changeConfiguration(change: ConfigurationChange): ChangeResult {
    const result = this.#parts.raft.changeConfiguration(change);
    this.#wake();
    return result;
  }

  // Input from the node.

  /** Drops the message if the mailbox is full, or if `sender` does not host the replica that it claims to be from. */
  receive(sender: NodeId, message: Message): void {
    if (this.#messages.length >= this.#options.limits.mailboxMessagesMax) return;
    if (!this.acceptsSender(message.from, sender)) return;
    this.#messages = appended(this.#messages, message);
    this.#wake();
  }

  /** Runs the tick at once if the mailbox is empty, and otherwise in the next turn, after the mail. */
  tick(): void {
    if (this.#stopped) return;
    const { raft, applier, proposals, leases, locks, transactions, ticks, stamps } = this.#parts;
    if (this.leads) {
      leases.tick();
      locks.tick();
      transactions.tick();
    }
    // Storage does not signal when it has caught up, so a paused applier polls.
    if (applier.isPaused) this.#wake();
    if (!ticks.areNeeded()) return;
    ticks.enqueue();
    const hasMail = this.#messages.length > 0 || this.#durable.length > 0 || this.#hasEvents || proposals.hasQueued;
    if (hasMail) return this.#wake();
    ticks.runQueued();
    stamps.noteTerm();
    if (raft.hasReady()) this.#wake();
  }

  /** Discards what the peer's previous process sent or acknowledged. */
  peerRestarted(nodeId: NodeId): void {
    const members = this.#membersOn(nodeId);
    this.#messages = this.#messages.filter(({ from }) => !members.includes(from));
    for (const replicaId of members) this.#parts.raft.peerRestarted(replicaId);
    this.#parts.reads.forget(nodeId);
    this.peerGone(nodeId);
  }

  /** The peer's process is gone. If it was the leader, this replica campaigns before its election timeout. */
  peerGone(nodeId: NodeId): void {
    this.#gonePeers.push(nodeId);
    this.#wakeForEvent();
  }

  /** The connection to the peer was made or lost, so a request to confirm reads may have been lost too. */
  peerChanged(nodeId: NodeId): void {
    if (this.#membersOn(nodeId).length === 0) return;
    this.#unquiesce();
    if (this.#parts.raft.repeatReads()) this.#wake();
  }

  /**
   * Finds out whether this replica was removed. Without a leader it also asks `placed`, the members according to the
   * partition map, because all the peers it knows may have left the cluster since.
   */
  checkMembership(placed: readonly ReplicaDescriptor[]): void {
    this.#unquiesce();
    for (const { replicaId, nodeId } of placed) {
      if (replicaId !== this.replicaId && this.acceptsSender(replicaId, nodeId))
        this.#parts.raft.askStranger(replicaId);
    }
    this.#wake();
  }

  /** The event loop stalled for about an election timeout, so another replica may lead by now. */
  stalled(): void {
    this.#parts.leases.stalled();
    this.#stalled = true;
    this.#wakeForEvent();
  }

  /** The node is about to stop. The replica keeps leading, but campaigns only if no other member can win. */
  prepareShutdown(): void {
    this.#parts.raft.prepareShutdown();
  }

  /** Compacts the log under tighter limits. A quiesced group stays quiesced. */
  trimLog(limits: LogByteLimits): void {
    if (this.#stopped) return;
    this.#parts.compactor.compactIfDue(limits);
    if (this.#parts.raft.hasReady()) this.#wake();
  }

  /** Like `trimLog`, for the entries up to a position that no watch reads. One of another generation is ignored. */
  discardLog({ index, incarnation }: { readonly index: number; readonly incarnation?: number }): void {
    const { raft, compactor } = this.#parts;
    if (this.#stopped || (incarnation !== undefined && incarnation !== raft.incarnation)) return;
    compactor.discard(index);
    if (raft.hasReady()) this.#wake();
  }

  // Snapshots.

  /** Responds to a leader's offer, which precedes the transfer. */
  wantsSnapshot({ to, term, index }: Pick<SnapshotId, 'to' | 'term' | 'index'>): SnapshotWanted {
    if (to !== this.replicaId || this.removed) return { type: 'refused', reason: `replica ${to} is not on this node` };
    const current = this.#parts.leadership.term;
    if (term < current) return { type: 'refused', reason: `term ${term} is stale: the current term is ${current}` };
    return { type: index > this.machineState().appliedIndex ? 'yes' : 'not_needed' };
  }

  /** Installs a completely staged snapshot. Resolves when it is durable, or certainly never will be. */
  install(staged: StagedSnapshot): Promise<InstallOutcome> {
    if (this.#stopped) return Promise.resolve('stopped');
    return new Promise((done) => {
      this.#installs.push({ ...staged, done });
      this.#wakeForEvent();
    });
  }

  /** The transfer of a snapshot to `replica` has succeeded or failed. */
  snapshotEnded(replica: ReplicaId): void {
    this.#snapshotsEnded.push(replica);
    this.#wakeForEvent();
  }

  // Status.

  get leads(): boolean {
    return this.#parts.leadership.leads;
  }

  get isStopped(): boolean {
    return this.#stopped;
  }

  leader(): LeaderHint | undefined {
    return this.#parts.leadership.leader();
  }

  get removed(): boolean {
    return this.#parts.raft.removed;
  }

  get isQuiesced(): boolean {
    return this.#parts.raft.quiesced;
  }

  get isUnverified(): boolean {
    return this.#parts.raft.isUnverified;
  }

  get logClock(): Pick<LogClock, 'now' | 'advanceTo' | 'openedAt'> {
    return this.#parts.logClock;
  }

  get logBytes(): number {
    return this.#parts.compactor.logBytes;
  }

  status(): RaftStatus {
    return this.#parts.raft.status();
  }

  /** Throws a StorageCorruption. */
  logEnd(): LogEnd {
    const { raft } = this.#parts;
    const revision = revisionOf(raft.incarnation, this.range().revisionBase + raft.status().lastIndex);
    return { term: raft.lastTerm, revision };
  }

  /** The term of the committed entry that follows an earlier `logEnd`, if there is one yet. Throws like `logEnd`. */
  committedTermAfter({ revision }: LogEnd): number | undefined {
    const { raft } = this.#parts;
    const index = revision - revisionOf(raft.incarnation, this.range().revisionBase);
    return raft.committedTerm((index + 1) as LogIndex);
  }

  machineState(): MachineState {
    return this.#parts.applier.state;
  }

  /** As applied here. Throws a StorageCorruption. */
  restoreRecord(): RestoreRecord {
    return this.#options.storage.state(this.partition).restoreRecord();
  }

  /** As applied here. Throws a StorageCorruption. */
  range(): RangeRecord {
    return this.#parts.range();
  }

  /** The ages count from the prepare or the decision. Empty on a follower. Throws a StorageCorruption. */
  unresolvedTransactions(): { readonly id: TransactionId; readonly ageMs: number }[] {
    const records = this.leads ? this.#options.storage.state(this.partition).transactions().records() : [];
    return records.map(({ id, at }) => ({ id, ageMs: Math.max(0, this.#parts.logClock.now() - at) }));
  }

  /** 0 on a follower. */
  activeLeases(): number {
    return this.#parts.leases.countActive();
  }

  queues(): ReplicaQueues {
    const { proposals, reads, gate } = this.#parts;
    const messages = this.#messages.length;
    return { messages, writes: proposals.size + gate.heldWrites, reads: reads.size + gate.heldReads };
  }

  /** The configuration in force, and whether it is known to be committed. */
  configuration(): ConfigurationAt & { readonly committed: boolean } {
    const { configuration: inForce, committedConfiguration } = this.#parts.raft;
    return { ...inForce, committed: committedConfiguration.index === inForce.index };
  }

  committedConfiguration(): Configuration {
    return this.#parts.raft.committedConfiguration.configuration;
  }

  hostOf(replicaId: ReplicaId): NodeId | undefined {
    return this.#parts.hosts.hostOf(replicaId);
  }

  /** False if the replica is known to be hosted by another node. */
  acceptsSender(replicaId: ReplicaId, nodeId: NodeId): boolean {
    return this.#parts.hosts.accepts(replicaId, nodeId);
  }

  // The phases of a turn.

  #takeMail(): void {
    const { proposals, ticks, stamps, reads } = this.#parts;
    // Before the messages, whose responses can depend on how much of the log is durable.
    if (this.#durable.length > 0) this.#takeDurable();
    if (this.#messages.length > 0) this.#takeMessages();
    // After the messages, so that the last message of a dead leader does not make it look alive.
    if (this.#hasEvents) this.#takeEvents();
    // Before the ticks, so that a group with work does not quiesce.
    proposals.proposeQueued();
    ticks.runQueued();
    stamps.noteTerm();
    reads.seal();
  }

  /** Reports completed log writes to the core and sends the responses that waited for them. */
  #takeDurable(): void {
    const durable = this.#durable;
    this.#durable = emptyList();
    let released: Message[] = emptyList();
    for (const persist of durable) {
      for (const message of this.#parts.raft.persisted(persist)) {
        if (supersedes(message, released.at(-1))) released.pop();
        released = appended(released, message);
      }
    }
    this.#send(released);
  }

  #takeMessages(): void {
    const { raft, stamps } = this.#parts;
    const messages = this.#messages;
    this.#messages = emptyList();
    for (const message of messages) {
      stamps.observe(message);
      raft.step(message);
    }
    stamps.noteTerm();
  }

  #takeEvents(): void {
    const { raft, applier } = this.#parts;
    this.#hasEvents = false;
    for (const replica of this.#snapshotsEnded.splice(0)) raft.snapshotEnded(replica);
    for (const install of this.#installs.splice(0)) applier.install(install);
    if (this.#stalled) raft.stalled();
    this.#stalled = false;
    for (const nodeId of this.#gonePeers.splice(0)) this.#earlyCampaign.leaderGone(this.#membersOn(nodeId));
    this.#earlyCampaign.maybeCampaign();
  }

  #handleReady(ready: Ready): void {
    const { hosts, applier, reads } = this.#parts;
    if (ready.leadership !== undefined) this.#changeLeadership(ready.leadership);
    if (ready.configuration !== undefined) hosts.learn(ready.configuration.configuration);
    this.#send(ready.messages);
    if (ready.persist !== undefined) this.#persist(ready.persist);
    for (const follower of ready.snapshotsDue) this.#sendSnapshot(follower);
    applier.apply(ready.committed);
    if (ready.reads.length + ready.readsRefused.length > 0) reads.settle(ready.reads, ready.readsRefused);
  }

  #changeLeadership(changed: Leadership): void {
    const { leadership, reads, freshness, logClock, leases, quotas, locks } = this.#parts;
    leadership.update(changed);
    reads.leadershipChanged();
    freshness.leadershipChanged();
    if (changed.role === 'leader') logClock.lead(changed.term);
    if (changed.role === 'leader') leases.lead();
    else leases.stop();
    quotas.reset();
    locks.clear();
    this.#parts.catchUp.reset();
    this.#options.onRole?.(changed.role);
    this.#options.onLeader(leadership.leader());
  }

  #send(messages: readonly Message[]): void {
    for (const message of messages) {
      const to = this.hostOf(message.to);
      if (to !== undefined) this.#options.transport.send(to, this.partition, this.#parts.stamps.stamp(message));
    }
  }

  #persist(persist: Persist): void {
    const { compactor, logClock, applier, gate } = this.#parts;
    const { partition, storage } = this.#options;
    const { install, hardState, truncateFrom, entries, compactThrough } = persist;
    compactor.written(persist);
    // A leader stamped these entries from its own clock and learns nothing from them.
    if (!this.leads) logClock.stored(entries);
    if (!this.leads) gate.appended(entries);
    const onInstalled = install === undefined ? undefined : applier.onInstalled;
    storage.appendLog({ partition, install, hardState, truncateFrom, entries, compactThrough }, () => {
      this.#durable = appended(this.#durable, persist);
      onInstalled?.();
      this.#wake();
    });
  }

  #sendSnapshot(replicaId: ReplicaId): void {
    const nodeId = this.hostOf(replicaId);
    if (nodeId === undefined) return this.snapshotEnded(replicaId);
    const { term } = this.#parts.leadership;
    this.#options.onSnapshotDue({ partition: this.partition, from: this.replicaId, to: { replicaId, nodeId }, term });
    this.#parts.catchUp.snapshotDue();
  }

  #membersOn(nodeId: NodeId): readonly ReplicaId[] {
    return this.#parts.hosts.membersOn(nodeId, this.#parts.raft.configuration.configuration);
  }

  /** Restarts the timers of a quiesced replica, so that it notices a lost leader or its own removal. */
  #unquiesce(): void {
    if (!this.#parts.raft.quiesced) return;
    this.#parts.raft.wake();
    this.#wake();
  }

  #wake(): void {
    this.#options.wake(this);
  }

  #wakeForEvent(): void {
    this.#hasEvents = true;
    this.#wake();
  }
}

/** Append acknowledgements are cumulative, so `next` supersedes an earlier one to the same peer. */
function supersedes(next: Message, earlier: Message | undefined): boolean {
  if (earlier?.type !== 'AppendEntriesResponse' || next.type !== 'AppendEntriesResponse') return false;
  return earlier.success && next.success && earlier.to === next.to && earlier.index <= next.index;
}
