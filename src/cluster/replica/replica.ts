/**
 * One member of one Raft group, as its node sees it: requests, input and status. `components.ts` builds its parts, and
 * `driver.ts` runs its turns.
 */
import { ownsKey, type RangeRecord } from '../../core/kv/range-record.ts';
import type { RestoreRecord } from '../../core/kv/restore-record.ts';
import { revisionOf } from '../../core/kv/revision.ts';
import type { TransactionId } from '../../core/kv/intents.ts';
import type { LeaseId } from '../../core/kv/leases.ts';
import type { MachineState, StatePosition } from '../../core/kv/types.ts';
import type { LeaderHint, NodeId, PartitionId, ReplicaDescriptor } from '../../core/ports/ids.ts';
import type { InstallOutcome, SnapshotId, SnapshotWanted, StagedSnapshot } from '../../core/ports/snapshot.ts';
import type {
  ChangeResult,
  Configuration,
  ConfigurationAt,
  ConfigurationChange,
  LogIndex,
  Message,
  RaftStatus,
  ReplicaId,
} from '../../core/raft/types.ts';
import type { ChangeLog } from './change-log.ts';
import { type Components, createComponents } from './components.ts';
import type { LogClock } from './expiry/log-clock.ts';
import type { ReplicaLeadership } from './leadership.ts';
import type { ObservedVersions, ReplicaOutcome } from './outcomes.ts';
import type { AppliedRead } from './read/applied-read.ts';
import { observe } from './read/atomic-reads.ts';
import type { PeerStamp } from '../stamps/confirmers.ts';
import type { LogByteLimits } from './log-compactor.ts';
import type { Driven, LogEnd, ReplicaOptions, ReplicaQueues, StaleRead } from './options.ts';
import type { ReadQuery, WaitingRead } from './pending.ts';
import type { WriteCaller, WriteRequest } from './write/pipeline.ts';
import type { SplitAccess } from './write/split-access.ts';
import type { TransactionIds } from './write/transaction-ids.ts';
import type { WriteHold } from './write/write-hold.ts';
import { ReplicaDriver } from './driver.ts';

export class Replica implements Driven {
  isWaiting = false;
  readonly partition: PartitionId;
  readonly replicaId: ReplicaId;
  readonly leadership: Pick<ReplicaLeadership, 'transfer' | 'transferStanding' | 'successor' | 'wasAskedToTransfer'>;
  readonly outcomes: Components['outcomes'];
  /** The changes made by applied entries, for watchers. */
  readonly changes: ChangeLog;
  readonly subscriptions: Pick<Components['subscriptions'], 'add'>;
  readonly notices: Pick<Components['notices'], 'reported'>;
  readonly writeHold: Pick<WriteHold, 'begin'>;
  readonly split: Omit<SplitAccess, 'applied'>;
  readonly catchUp: Pick<Components['catchUp'], 'isMetering' | 'holds' | 'lagBytes'>;
  readonly transactionIds: TransactionIds;
  readonly #options: ReplicaOptions;
  readonly #parts: Components;
  readonly #driver: ReplicaDriver;

  constructor(options: ReplicaOptions) {
    const { partition, self } = options;
    this.partition = partition;
    this.replicaId = self.replicaId;
    this.#options = options;
    this.#parts = createComponents(
      options,
      () => this.#wake(),
      () => this.isStopped,
    );
    this.outcomes = this.#parts.outcomes;
    this.leadership = this.#parts.leadership;
    this.changes = this.#parts.changes;
    this.subscriptions = this.#parts.subscriptions;
    this.notices = this.#parts.notices;
    this.writeHold = this.#parts.writeHold;
    this.split = this.#parts.split;
    this.catchUp = this.#parts.catchUp;
    this.transactionIds = this.#parts.transactionIds;
    this.#driver = new ReplicaDriver(options, this.#parts, () => this.#wake());
  }

  /** Runs one turn. Throws on a broken invariant, a corrupt record or a command of an unknown version. */
  drive(): void {
    this.#driver.drive();
  }

  /** Stops for good and responds to every waiting request. `detail` explains the writes whose outcome is unknown. */
  stop(detail = 'The node stopped before the write was known to be committed.'): void {
    this.#driver.stop(detail);
  }

  // Requests. `answer` is called exactly once, at most a tick after `deadlineAt`.

  /** The only way in for a write. `write/pipeline.ts` says where it can wait. */
  submit(request: WriteRequest, caller: WriteCaller): void {
    this.#parts.pipeline.submit(request, caller);
  }

  /** A linearizable read. */
  read(query: ReadQuery, deadlineAt: number, answer: (outcome: ReplicaOutcome) => void, failOnStall?: boolean): void {
    this.#parts.prefetchGate.read({ query, deadlineAt, answer, failOnStall });
  }

  /** Like `read`, but runs at once if `stamp` confirms this leader. It then throws a StorageCorruption. */
  readWithStamp(read: WaitingRead<ReplicaOutcome>, stamp?: PeerStamp): void {
    this.#parts.prefetchGate.read(read, stamp);
  }

  isConfirmableBy(nodeId: NodeId): boolean {
    return this.#parts.reads.isConfirmableBy(nodeId);
  }

  /** Reads the local state in any role. Undefined if the replica has stopped or has not applied anything yet. */
  staleRead(key: Uint8Array): StaleRead | undefined {
    if (this.isStopped || this.machineState().appliedIndex === 0) return undefined;
    // A quiesced follower gets no heartbeats. Waking it gives later reads a tighter bound on staleness.
    this.#unquiesce();
    const found = this.#parts.readStale(key);
    this.#parts.largeValues.noteRead(found.record);
    return found;
  }

  /** See `PrefetchGate.beforeStaleRead` and `LargeValues`. Throws a StorageCorruption. */
  beforeStaleRead(key: Uint8Array, deadlineAt: number): Promise<unknown> | undefined {
    const { prefetchGate, largeValues } = this.#parts;
    const prefetching = prefetchGate.beforeStaleRead(key, deadlineAt);
    return (
      prefetching ??
      (largeValues.areRead && !this.isStopped ? largeValues.takeSchedulerTurn([key], { deadlineAt }) : undefined)
    );
  }

  /** Reads the applied state without confirming leadership. Undefined unless this replica believes it leads. */
  appliedRead(key: Uint8Array, lease: LeaseId): (AppliedRead & { readonly term: number }) | undefined {
    const { leadership, readApplied } = this.#parts;
    const found = !this.isStopped && leadership.leads ? readApplied(key, lease) : undefined;
    return found && { ...found, term: leadership.term };
  }

  /** The versions of keys as applied here, in any role, unless they are cold. Throws a StorageCorruption. */
  observe(keys: readonly Uint8Array[]): ObservedVersions | undefined {
    const { raft, applier, prefetchGate } = this.#parts;
    const point = { generation: raft.generation, index: applier.state.appliedIndex };
    if (this.isStopped || point.index === 0 || keys.some((key) => prefetchGate.isHeaderCold(key))) return undefined;
    // Safety: what a child holds before it opens was never the state of its keys.
    if (!keys.every((key) => ownsKey(this.range(), key))) return undefined;
    return observe(this.#options.storage.state(this.partition), point, keys);
  }

  /** The applied state, in any role. Undefined if the replica has stopped, or has never served its keys. Throws a StorageCorruption. */
  position(): StatePosition | undefined {
    const hasState = !this.isStopped && this.machineState().appliedIndex > 0 && this.range().isOpen;
    return hasState ? this.#parts.position() : undefined;
  }

  /** See `RaftCore.changeConfiguration`. */
  changeConfiguration(change: ConfigurationChange): ChangeResult {
    const result = this.#parts.raft.changeConfiguration(change);
    this.#parts.compactor.preventReplay();
    this.#wake();
    return result;
  }

  // Input from the node.

  /** Drops the message if the mailbox is full, or if `sender` does not host the replica that it claims to be from. */
  receive(sender: NodeId, message: Message): void {
    this.#driver.receive(sender, message);
  }

  tick(): void {
    this.#driver.tick();
  }

  /** Discards what the peer's previous process sent or acknowledged. */
  peerRestarted(nodeId: NodeId): void {
    this.#driver.peerRestarted(nodeId);
  }

  /** The peer's process is gone. If it was the leader, this replica campaigns before its election timeout. */
  peerGone(nodeId: NodeId): void {
    this.#driver.peerGone(nodeId);
  }

  /** The connection to the peer was made or lost, so a request to confirm reads may have been lost too. */
  peerChanged(nodeId: NodeId): void {
    if (this.#driver.membersOn(nodeId).length === 0) return;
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
        this.#parts.raft.probeNonVoter(replicaId);
    }
    this.#wake();
  }

  /** The event loop stalled for about an election timeout, so another replica may lead by now. */
  stalled(): void {
    this.#driver.stalled();
  }

  /** The node is about to stop. The replica keeps leading, but campaigns only if no other member can win. */
  prepareShutdown(): void {
    this.#parts.raft.prepareShutdown();
  }

  /** Compacts the log under tighter limits. A quiesced group stays quiesced. */
  trimLog(limits: LogByteLimits): void {
    if (this.isStopped) return;
    this.#parts.compactor.compactIfDue(limits);
    if (this.#parts.raft.hasReady()) this.#wake();
  }

  /** Like `trimLog`, for the entries up to a position that no watch reads. One of another generation is ignored. */
  discardLog({ index, generation }: { readonly index: number; readonly generation?: number }): void {
    const { raft, compactor } = this.#parts;
    if (this.isStopped || (generation !== undefined && generation !== raft.generation)) return;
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
    return this.#driver.install(staged);
  }

  /** The transfer of a snapshot to `replica` has succeeded or failed. */
  snapshotEnded(replica: ReplicaId): void {
    this.#driver.snapshotEnded(replica);
  }

  // Status.

  get leads(): boolean {
    return this.#parts.leadership.leads;
  }

  get term(): number {
    return this.#parts.leadership.term;
  }

  get isStopped(): boolean {
    return this.#driver.isStopped;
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

  /** Whether the replica has a state, but one that a stale read should avoid. See `CommitLag`. */
  get isCatchingUp(): boolean {
    return !this.leads && this.machineState().appliedIndex > 0 && this.#parts.commitLag.isCatchingUp;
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
    const revision = revisionOf(raft.generation, this.range().revisionBase + raft.status().lastIndex);
    return { term: raft.lastTerm, revision };
  }

  /** The term of the committed entry that follows an earlier `logEnd`, if there is one yet. Throws like `logEnd`. */
  committedTermAfter({ revision }: LogEnd): number | undefined {
    const { raft } = this.#parts;
    const index = revision - revisionOf(raft.generation, this.range().revisionBase);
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
    const { proposals, reads, prefetchGate } = this.#parts;
    const messages = this.#driver.queuedMessages;
    return { messages, writes: proposals.size + prefetchGate.heldWrites, reads: reads.size + prefetchGate.heldReads };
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

  /** Restarts the timers of a quiesced replica, so that it notices a lost leader or its own removal. */
  #unquiesce(): void {
    if (!this.#parts.raft.quiesced) return;
    this.#parts.raft.wake();
    this.#wake();
  }

  #wake(): void {
    this.#options.wake(this);
  }
}
