/**
 * One member of one group: the shell around a Raft core. Everything that happens to it is put into its mailbox and acted
 * upon in `drive`, one function of named phases: take mail, step, send, persist, apply, answer. The node calls `drive` for
 * every replica with mail once in a loop turn and then flushes transport and storage once for all of them.
 */
import { Raft } from '../raft/raft.ts';
import { membersOf } from '../raft/configuration.ts';
import { EntryKind, noReplica } from '../raft/types.ts';
import type {
  ChangeResult,
  Configuration,
  ConfigurationAt,
  ConfigurationChange,
  Entry,
  Heartbeat,
  HeartbeatResponse,
  Leadership,
  LogIndex,
  Message,
  Persist,
  RaftStatus,
  ReplicaId,
  Term,
  TransferResult,
} from '../raft/types.ts';
import { applyCommand, applyNoop, type Applied } from '../kv/machine.ts';
import { decodeCommand, stampCommand } from '../kv/command.ts';
import { anyCommand } from '../kv/commands/table.ts';
import { isDue, type MachineState, type StateReader } from '../kv/types.ts';
import { assert, unreachable } from '../base/assert.ts';
import { appended, emptyList } from '../base/lists.ts';
import { ChangeLog, type ChangePoint } from './change-log.ts';
import { compactionPoint, isCompactionDue } from './compaction.ts';
import { Freshness } from './read/freshness.ts';
import { EarlyCampaign } from './early-campaign.ts';
import { joinProposals, type Proposed } from './write/join-proposals.ts';
import { configurationOf } from './founding.ts';
import { LinearizableReads } from './read/linearizable-reads.ts';
import { LogClock, type TermTime } from './expiry/log-clock.ts';
import { LogSizes } from './log-sizes.ts';
import { MemberHosts } from './member-hosts.ts';
import type {
  Driven,
  ReplicaLimits,
  ReplicaOptions,
  ReplicaOutcome,
  ReplicaQueues,
  StaleRead,
  TransferStanding,
} from './options.ts';
import { Sweeper } from './expiry/sweeper.ts';
import { NamedRequests, type WriteRefusal } from './write/named-requests.ts';
import { PendingProposals, type ReadQuery } from './pending.ts';
import { ReadAnswers } from './read/read-answers.ts';
import type { LeaderHint, NodeId, PartitionId, ReplicaDescriptor } from '../ports/ids.ts';
import type { Storage, StoredConfiguration } from '../ports/storage.ts';
import type { InstallOutcome, SnapshotId, SnapshotWanted, StagedSnapshot } from '../ports/snapshot.ts';

interface Installing extends StagedSnapshot {
  readonly done: (result: InstallOutcome) => void;
}

/** `nobody_now`: there are others, and none of them was heard of lately. A leader begins to listen anew from time to time. */
export type Heir =
  { readonly type: 'heir'; readonly nodeId: NodeId } | { readonly type: 'nobody_now' } | { readonly type: 'nobody' };

function timeOf({ appliedTerm, logTime }: MachineState): TermTime {
  return { timeTerm: appliedTerm as Term, logTime };
}

/** Whoever hears from `next` that all up to its index is durable here need not hear it of less. */
function isCovered(message: Message | undefined, next: Message): boolean {
  if (message?.type !== 'AppendEntriesResponse' || next.type !== 'AppendEntriesResponse') return false;
  return message.success && next.success && message.to === next.to && message.index <= next.index;
}

const notLeader: ReplicaOutcome = { type: 'not_leader' };

export class Replica implements Driven {
  // Each tick and each turn finds a replica in memory that no cache holds: so what they look at stands together, what ticks need first, and what few turns need behind it.
  /** See `Driven`. */
  isWaiting = false;
  #stopped = false;
  /** What `#leadership` says, for all who only ask that. */
  #leads = false;
  /** Some keys or results have an end. */
  #growsOld = false;
  /** The state's disk has enough to do: see `#maybeHold`. */
  #committedHeld = false;

  // The mailbox.
  #messages: Message[] = emptyList();
  #proposals: Proposed[] = emptyList();
  /** Log writes that have completed, oldest first. */
  #durable: Persist[] = emptyList();
  #ticks = 0;
  /** Some of the mail that stands below has come. */
  #hasRareMail = false;

  /** Reads wait for this group itself, or did at its last turn. */
  #readsWait = false;
  /** Somebody waits for a write. On followers nobody does, and nothing is looked at for them. */
  #writesWait = false;
  /** Something was applied, or the state was replaced, since watchers were last told. */
  #advanced = false;
  /** Some wait to be told. */
  #watchersWait = false;
  /** A first leader was seen since this replica started: from then on elections run by their timeouts alone. */
  #leaderSeen = false;
  /** The newest that this replica has entered. */
  #term: Term;
  #leadership: Leadership;
  #machineState: MachineState;
  readonly #raft: Raft;
  readonly #sizes: LogSizes;
  readonly #logClock: LogClock;
  readonly #hosts: MemberHosts;
  readonly partition: PartitionId;
  readonly replicaId: ReplicaId;
  readonly #nodeId: NodeId;
  readonly #state: StateReader;
  readonly #epoch: number;
  readonly #wakeOne: ReplicaOptions['wake'];
  readonly #storage: Storage;
  readonly #transport: ReplicaOptions['transport'];
  readonly #limits: ReplicaLimits;
  readonly #observer: ReplicaOptions['observer'];
  readonly #pending = new PendingProposals<ReplicaOutcome>();
  readonly #lowDisks: ReplicaOptions['lowDisks'];
  readonly #named: NamedRequests;

  readonly #options: ReplicaOptions;
  readonly #reads: LinearizableReads;
  readonly #sweeper: Sweeper;
  readonly #freshness: Freshness;
  readonly #earlyCampaign: EarlyCampaign;
  /** What its entries changed, for watchers. */
  readonly changes: ChangeLog;

  // Mail that hardly ever comes.
  #snapshotsEnded: ReplicaId[] = [];
  #installs: Installing[] = [];
  #stalled = false;
  #onInstalled: () => void = () => undefined;
  #removed = false;
  /** Nodes whose processes are gone. */
  #gone: NodeId[] = [];

  constructor(options: ReplicaOptions) {
    const { partition, storage, self, members, clock } = options;
    this.partition = partition;
    this.replicaId = self.replicaId;
    this.#options = options;
    this.#wakeOne = options.wake;
    this.#storage = storage;
    this.#transport = options.transport;
    this.#limits = options.limits;
    this.#lowDisks = options.lowDisks;
    this.#observer = options.observer;
    this.#epoch = options.epoch;
    this.#nodeId = self.nodeId;
    this.#hosts = new MemberHosts(members, () => this.committedConfiguration().replicaIdMax);
    const recovered = storage.group(partition);
    this.#machineState = recovered.machineState;
    this.#growsOld = this.#machineState.expiring + this.#machineState.remembered > 0;
    this.#state = storage.state(partition);
    this.#logClock = new LogClock(clock, timeOf(recovered.machineState));
    this.#logClock.storedIn(storage.log(partition), recovered.machineState.appliedIndex);
    this.#raft = new Raft({
      replicaId: self.replicaId,
      configuration: configurationOf(recovered.configuration, members),
      hardState: recovered.hardState,
      log: storage.log(partition),
      appliedIndex: recovered.machineState.appliedIndex as LogIndex,
      limits: options.limits,
      random: options.random,
    });
    this.#hosts.learn(this.#raft.configuration.configuration);
    this.#earlyCampaign = new EarlyCampaign({
      raft: this.#raft,
      partition,
      self: self.replicaId,
      clock,
      delayMs: options.limits.earlyCampaignDelayMs,
      wake: () => this.#rareMailCame(),
    });
    const { firstIndex, lastIndex } = this.#raft.status();
    this.#sizes = new LogSizes({ firstIndex, lastIndex, bytes: recovered.logBytes });
    this.#named = new NamedRequests({
      state: this.#state,
      kept: () => this.#machineState.remembered,
      limits: options.limits,
    });
    this.#sweeper = new Sweeper({
      partition,
      storage,
      clock,
      limits: options.limits,
      propose: (body, answer) => this.propose(body, clock.monotonicMs() + options.limits.sweepTimeoutMs, answer),
      onFailure: options.onFailure,
    });
    this.#freshness = new Freshness(self.replicaId, () => this.#machineState.appliedIndex);
    const answers = new ReadAnswers({
      partition,
      state: this.#state,
      storage,
      clock,
      now: () => this.#logClock.now(),
      limits: options.limits,
      term: () => this.#leadership.term,
      point: () => this.#point(),
      propose: (body, deadlineAt, answer) => this.propose(body, deadlineAt, answer),
      onFailure: options.onFailure,
    });
    this.#reads = new LinearizableReads({
      self: self.nodeId,
      raft: this.#raft,
      limits: options.limits,
      stamps: options.stamps,
      leads: () => this.leads,
      appliedIndex: () => this.#machineState.appliedIndex,
      wake: () => {
        this.#readsWait = true;
        this.#wake();
      },
      onDue: (read) => answers.answer(read),
    });
    this.changes = new ChangeLog({
      partition,
      entries: (from, to, bytesMax) => this.#raft.entries(from, to, bytesMax),
      firstIndex: () => this.#raft.firstIndex,
      now: () => this.#point(),
      storage,
      onWaiting: () => (this.#watchersWait = true),
    });
    this.#term = recovered.hardState.currentTerm;
    this.#leadership = { role: 'follower', term: this.#term, leader: noReplica };
  }

  /** A message from `sender`. Dropped when the sender does not host the replica it speaks for, or the mailbox is full. */
  receive(sender: NodeId, message: Message): void {
    if (this.#messages.length >= this.#limits.mailboxMessagesMax) return;
    if (!this.#hosts.accepts(message.from, sender)) return;
    this.#messages = appended(this.#messages, message);
    this.#wake();
  }

  /** The node of another member was started anew. */
  peerRestarted(nodeId: NodeId): void {
    const members = this.#membersOn(nodeId);
    // What it said before counts for nothing any more.
    this.#messages = this.#messages.filter(({ from }) => !members.includes(from));
    for (const replicaId of members) this.#raft.peerRestarted(replicaId);
    this.#reads.forget(nodeId);
    this.peerGone(nodeId);
  }

  /** Nobody listens any more where a node was: if the leader lived there, this member need not wait out its election timeout. */
  peerGone(nodeId: NodeId): void {
    this.#gone.push(nodeId);
    this.#rareMailCame();
  }

  /**
   * The connection to a node was made or lost: a group that has fallen silent has to look after itself again, and reads that only
   * that node was asked to confirm would wait for the next heartbeat.
   */
  peerChanged(nodeId: NodeId): void {
    if (this.#membersOn(nodeId).length === 0) return;
    this.lookAround();
    if (this.#raft.repeatReads()) this.#wake();
  }

  /** If it has fallen silent, it looks after itself again: who has no leader asks for one, and who was left out hears of it. */
  lookAround(): void {
    if (!this.#raft.quiesced) return;
    this.#raft.wake();
    this.#wake();
  }

  /**
   * The map does not place it here: without a leader it asks `placed` as well, who are members by the map. All whom it knows may have been left
   * out after it, and their nodes be no members of the cluster any more.
   */
  asksAfter(placed: readonly ReplicaDescriptor[]): void {
    this.lookAround();
    for (const { replicaId, nodeId } of placed) {
      if (replicaId !== this.replicaId && this.#hosts.accepts(replicaId, nodeId)) this.#raft.askStranger(replicaId);
    }
    this.#wake();
  }

  /** This node stood still for about an election timeout: others may lead by now. */
  stalled(): void {
    this.#stalled = true;
    this.#rareMailCame();
  }

  /** The node is about to stop: this replica leads on, but is elected only where nobody else can be. */
  standBack(): void {
    this.#raft.standBack();
  }

  /** Begins to hand leadership to the replica on `nodeId`. */
  transferLeadership(nodeId: NodeId): TransferResult {
    const [to] = this.#membersOn(nodeId);
    if (to === undefined) return { type: 'refused', reason: `${nodeId} has no replica of partition ${this.partition}` };
    const result = this.#raft.transferLeadership(to);
    this.#wake();
    return result;
  }

  /** What has become of a transfer to `nodeId` that began here in `term`. */
  transferStanding(nodeId: NodeId, term: Term): TransferStanding {
    const { role, term: current, transferee } = this.#raft.status();
    if (role !== 'leader' || current !== term) return 'in_doubt';
    const members = this.#membersOn(nodeId);
    if (members.includes(transferee)) return 'under_way';
    return members.some((to) => this.#raft.toldToTakeOver(to)) ? 'in_doubt' : 'given_up';
  }

  /** The transfer of a snapshot to `replica` has ended, well or not. */
  snapshotEnded(replica: ReplicaId): void {
    this.#snapshotsEnded.push(replica);
    this.#rareMailCame();
  }

  /** Whether a snapshot up to `index` would be of use: it is offered before anything of it is sent. */
  wantsSnapshot({ to, term, index }: Pick<SnapshotId, 'to' | 'term' | 'index'>): SnapshotWanted {
    const { self } = this.#options;
    if (to !== self.replicaId || this.#raft.removed)
      return { type: 'refused', reason: `replica ${to} is not on this node` };
    const { term: current } = this.#leadership;
    if (term < current) return { type: 'refused', reason: `term ${term} is stale: the current term is ${current}` };
    return { type: index > this.#machineState.appliedIndex ? 'yes' : 'not_needed' };
  }

  /** False when the replica is known to live elsewhere. */
  speaksFor(replicaId: ReplicaId, nodeId: NodeId): boolean {
    return this.#hosts.accepts(replicaId, nodeId);
  }

  /** Takes over a snapshot whose state is staged and complete. Resolves once it is durable, or certain that it will not be. */
  install(staged: StagedSnapshot): Promise<InstallOutcome> {
    if (this.#stopped) return Promise.resolve('stopped');
    return new Promise((done) => {
      this.#installs.push({ ...staged, done });
      this.#rareMailCame();
    });
  }

  /** Whom leadership is best handed to: a voter that answers and lacks least, on none of the nodes `but` names. */
  heir(but: ReadonlySet<NodeId>): Heir {
    const { progress, configuration } = this.#raft.status();
    const others = progress.flatMap(({ replicaId, recentlyActive, matchIndex }) => {
      const nodeId = this.#hosts.hostOf(replicaId);
      const mayLead = configuration.voters.includes(replicaId) && nodeId !== undefined && !but.has(nodeId);
      return mayLead ? [{ nodeId, recentlyActive, matchIndex }] : [];
    });
    if (others.length === 0) return { type: 'nobody' };
    const answering = others.filter(({ recentlyActive }) => recentlyActive);
    const [best] = answering.toSorted((one, other) => other.matchIndex - one.matchIndex);
    return best === undefined ? { type: 'nobody_now' } : { type: 'heir', nodeId: best.nodeId };
  }

  /** Runs a tick at once if the mailbox is empty, and otherwise in the next turn, after the mail. */
  tick(): void {
    if (this.#stopped) return;
    // Nobody says when there is room again.
    if (this.#committedHeld) this.#wake();
    // A silent group costs nothing, unless somebody waits for an answer by a deadline.
    const isIdle = this.#raft.quiesced && !this.#writesWait && !this.#readsWait;
    if (isIdle && !this.#sweepsNow()) return;
    this.#ticks += 1;
    if (this.#hasMail()) return this.#wake();
    this.#takeTicks();
    this.#noteTerm();
    if (this.#raft.hasReady()) this.#wake();
  }

  #hasReady(): boolean {
    this.#maybeHold();
    return this.#raft.hasReady();
  }

  /**
   * What is applied is kept in memory until the state's disk has it. A leader refuses writes while that is much. But what others have committed a follower has to take, as
   * fast as they do, though its own disk is slower: so it stays in the log, on its disk, until there is room again.
   */
  #maybeHold(): void {
    const isFull = this.#storage.stagedBytes() > this.#limits.pendingBytesMax;
    if (isFull === this.#committedHeld) return;
    this.#committedHeld = isFull;
    this.#raft.holdCommitted(isFull);
  }

  #hasMail(): boolean {
    if (this.#messages.length > 0 || this.#proposals.length > 0 || this.#hasRareMail) return true;
    return this.#durable.length > 0;
  }

  #wake(): void {
    this.#wakeOne(this);
  }

  #rareMailCame(): void {
    this.#hasRareMail = true;
    this.#wake();
  }

  /** Proposes an encoded command; `answer` is called exactly once, by `deadlineAt` (give or take a tick). `body` is the log's from then on. */
  propose(body: Buffer, deadlineAt: number, answer: (outcome: ReplicaOutcome) => void): void {
    if (!this.#leads) return answer(notLeader);
    const refusal = this.#writeRefusal(body);
    if (refusal !== undefined) return answer(this.#refuse(body, refusal));
    const waiting = this.#named.admit(body, { deadlineAt, answer });
    if ('refused' in waiting) return answer(this.#refuse(body, { type: 'overloaded', detail: waiting.refused }));
    const proposed = { body, deadlineAt: waiting.deadlineAt, answer: waiting.answer, requests: 1 };
    this.#proposals = appended(this.#proposals, proposed);
    this.#wake();
  }

  #writeRefusal(body: Buffer): WriteRefusal | undefined {
    const { pendingRequestsMax, pendingBytesMax } = this.#limits;
    const full = this.#fullDisk(body);
    if (full !== undefined) return { type: 'disk_full', detail: full };
    if (this.#proposals.length + this.#pending.size >= pendingRequestsMax) {
      return { type: 'overloaded', detail: `${pendingRequestsMax} writes are already waiting for this partition` };
    }
    if (this.#storage.pendingBytes() <= pendingBytesMax) return undefined;
    return { type: 'overloaded', detail: `more than ${pendingBytesMax} bytes are waiting for the disk` };
  }

  /** The response to a write that is not proposed: `refusal`, unless an earlier attempt is known here. */
  #refuse(body: Buffer, refusal: WriteRefusal): ReplicaOutcome {
    return this.#named.refuse(body, refusal, { term: this.#leadership.term, logTime: this.#logClock.now() });
  }

  /**
   * What a command that may need more room has to wait for. Safety: every voter has to take in what is committed, also to get at the
   * deletes that come after it, so what one of them has no room for is begun by none.
   */
  #fullDisk(body: Buffer): string | undefined {
    const lowDisks = this.#lowDisks;
    if (lowDisks.size === 0 || !anyCommand.grows(decodeCommand(body).command)) return undefined;
    const { voters, votersOutgoing } = this.#raft.configuration.configuration;
    return [...voters, ...votersOutgoing]
      .map((id) => lowDisks.get(this.#hosts.hostOf(id) ?? ('' as NodeId)))
      .find((what) => what !== undefined);
  }

  /** A linearizable read; `answer` is called exactly once, by `deadlineAt` (give or take a tick). */
  read(query: ReadQuery, deadlineAt: number, answer: (outcome: ReplicaOutcome) => void): void {
    if (!this.#leads) return answer(notLeader);
    this.#reads.add({ query, deadlineAt, answer });
  }

  /** A read of what is here now, whoever leads. Undefined when this replica never had anything: it may have just come. */
  staleRead(key: Uint8Array): StaleRead | undefined {
    const { appliedIndex, logTime: appliedAt } = this.#machineState;
    if (appliedIndex === 0 || this.#stopped) return undefined;
    // In silence nobody tells it how fresh it is: the next reader will know more.
    this.lookAround();
    const logTime = this.#logClock.now();
    const record = this.#state.get(key);
    const freshAt = this.#freshness.freshAt(this.#machineState.logTime);
    const wallMs = this.#options.clock.wallMs();
    return {
      term: this.#leadership.term,
      record: record === undefined || isDue(record, logTime) ? undefined : record,
      logTime,
      // Log time begins as wall time, and stands still while no replica runs.
      stalenessMs: Math.max(0, Math.floor(freshAt === undefined ? wallMs - appliedAt : logTime - freshAt)),
      estimated: freshAt === undefined,
    };
  }

  get removed(): boolean {
    return this.#raft.removed;
  }

  /** The newest configuration that it knows to be committed. */
  committedConfiguration(): Configuration {
    return this.#raft.committedConfiguration.configuration;
  }

  /** The configuration in force, and whether it is known to be committed. */
  configuration(): ConfigurationAt & { readonly committed: boolean } {
    const { index, configuration } = this.#raft.configuration;
    return { index, configuration, committed: this.#raft.committedConfiguration.index === index };
  }

  hostOf(replicaId: ReplicaId): NodeId | undefined {
    return this.#hosts.hostOf(replicaId);
  }

  /** Changes the members, on a leader: see `RaftCore.changeConfiguration`. */
  changeConfiguration(change: ConfigurationChange): ChangeResult {
    const result = this.#raft.changeConfiguration(change);
    this.#wake();
    return result;
  }

  get leads(): boolean {
    return this.#leads;
  }

  leader(): LeaderHint | undefined {
    const { role, leader, term } = this.#leadership;
    if (role === 'leader') return { nodeId: this.#nodeId, term };
    const nodeId = this.#hosts.hostOf(leader);
    return leader === noReplica || nodeId === undefined ? undefined : { nodeId, term };
  }

  get isUnverified(): boolean {
    return this.#raft.isUnverified;
  }

  status(): RaftStatus {
    return this.#raft.status();
  }

  queues(): ReplicaQueues {
    const writes = this.#proposals.length + this.#pending.size;
    return { messages: this.#messages.length, writes, reads: this.#reads.size };
  }

  machineState(): MachineState {
    return this.#machineState;
  }

  /** One turn. Throws what stops the node: a broken invariant, a damaged record, a command of unknown version. */
  drive(): void {
    if (this.#stopped) return;
    this.#takeMail();
    for (let round = 0; this.#hasReady(); round += 1) {
      if (round === this.#limits.readiesPerTurnMax) {
        this.#wake();
        break;
      }
      const ready = this.#raft.ready();
      if (ready.leadership !== undefined) this.#changeLeadership(ready.leadership);
      if (ready.configuration !== undefined) this.#hosts.learn(ready.configuration.configuration);
      this.#send(ready.messages);
      this.#persist(ready.persist);
      this.#sendSnapshots(ready.snapshotsDue);
      this.#apply(ready.committed);
      if (ready.reads.length + ready.readsRefused.length > 0) this.#reads.settle(ready.reads, ready.readsRefused);
    }
    if (this.#readsWait) {
      this.#reads.answerDue();
      this.#readsWait = this.#reads.needTicks;
    }
    if (this.#advanced && this.#watchersWait) {
      this.#watchersWait = false;
      this.changes.wake();
    }
    this.#advanced = false;
    // Only when it has said all: to whom it hands over, and who was left out with it.
    if (this.#raft.removed && !this.#removed && !this.#raft.hasReady()) {
      this.#removed = true;
      this.#options.onRemoved();
    }
  }

  /** It does nothing any more. Whoever waits learns what is true now; of writes whose end nobody knows, `why`. */
  stop(why = 'The node stopped before the write was known to be committed.'): void {
    this.#stopped = true;
    this.#options.stamps?.termEntered();
    this.changes.wake();
    for (const { done } of this.#installs.splice(0)) done('stopped');
    this.#earlyCampaign.cancel();
    this.#sweeper.stop();
    for (const proposal of this.#proposals) proposal.answer(notLeader);
    this.#proposals = emptyList();
    for (const waiting of this.#pending.drain()) {
      waiting.answer({ type: 'unknown', detail: why });
    }
    this.#reads.stop();
  }

  #takeMail(): void {
    // First, because the response to a message can depend on whether the log is durable.
    if (this.#durable.length > 0) this.#takeDurable();
    if (this.#messages.length > 0) this.#takeMessages();
    // After the messages: what a leader sent before it died does not bring it back.
    if (this.#hasRareMail) this.#takeRareMail();
    // Before the ticks: a group that has work does not fall silent.
    this.#takeProposals();
    this.#takeTicks();
    this.#noteTerm();
    if (this.#readsWait) this.#reads.seal();
  }

  #takeTicks(): void {
    for (; this.#ticks > 0; this.#ticks -= 1) this.#tick();
  }

  #takeRareMail(): void {
    this.#hasRareMail = false;
    for (const replica of this.#snapshotsEnded.splice(0)) this.#raft.snapshotEnded(replica);
    for (const installing of this.#installs.splice(0)) this.#install(installing);
    if (this.#stalled) this.#raft.stalled();
    this.#stalled = false;
    for (const nodeId of this.#gone.splice(0)) this.#earlyCampaign.leaderGone(this.#membersOn(nodeId));
    this.#earlyCampaign.maybeCampaign();
  }

  /** Safety: in the very step in which it enters a term, before this node can say to anybody that it has entered none. */
  #noteTerm(): void {
    if (this.#raft.term === this.#term) return;
    this.#term = this.#raft.term;
    this.#options.stamps?.termEntered();
  }

  #takeMessages(): void {
    const messages = this.#messages;
    this.#messages = emptyList();
    for (const message of messages) {
      this.#observe(message);
      this.#raft.step(message);
    }
    this.#noteTerm();
  }

  /** One batch of the disk may complete what several turns gave it: of their answers the last one speaks for those before it. */
  #takeDurable(): void {
    const durable = this.#durable;
    this.#durable = emptyList();
    let released: Message[] = emptyList();
    for (const persist of durable) {
      for (const message of this.#raft.persisted(persist)) {
        if (isCovered(released.at(-1), message)) released.pop();
        released = appended(released, message);
      }
    }
    this.#send(released);
  }

  #tick(): void {
    this.#raft.tick();
    this.#maybeCompact();
    if (this.#sweepsNow()) this.#sweeper.sweep(this.#machineState, this.#logClock.now());
    if (this.#campaignsNow()) this.#raft.campaign();
    if (this.#writesWait || this.#readsWait) this.#expire(this.#options.clock.monotonicMs());
  }

  #expire(nowMs: number): void {
    for (const waiting of this.#pending.expire(nowMs)) {
      waiting.answer({ type: 'unknown', detail: 'No majority confirmed the write within its deadline.' });
    }
    this.#writesWait = this.#pending.size > 0;
    if (!this.#readsWait) return;
    this.#reads.expire(nowMs);
    this.#readsWait = this.#reads.needTicks;
  }

  #sweepsNow(): boolean {
    // Most groups have nothing that grows old, and are asked at every tick.
    if (!this.#growsOld || !this.#leads) return false;
    return this.#sweeper.isDue(this.#machineState, this.#logClock.now());
  }

  /** Asks again at every tick, as peers may only just be starting; but an election under way is left its time. */
  #campaignsNow(): boolean {
    return !this.#leaderSeen && this.#options.campaignsFirst && this.#leadership.role !== 'candidate';
  }

  get logBytes(): number {
    return this.#sizes.bytes();
  }

  /** Compacts the log under tighter limits. A quiesced group stays quiesced. */
  trimLog(limits: Pick<ReplicaLimits, 'logKeepBytes' | 'logBytesMax'>): void {
    if (this.#stopped) return;
    this.#maybeCompact({ ...this.#limits, ...limits });
    if (this.#raft.hasReady()) this.#wake();
  }

  #maybeCompact(limits = this.#limits): void {
    if (!isCompactionDue(this.#sizes, limits)) return;
    const { storage, partition, pinnedIndex } = this.#options;
    const { progress: followers } = this.#raft.status();
    const durableAppliedIndex = storage.durableAppliedIndex(partition);
    const view = { log: this.#sizes, durableAppliedIndex, followers, pinnedIndex: pinnedIndex(partition) };
    const through = compactionPoint(view, limits);
    if (through === undefined) return;
    const stepEnd = this.#sizes.firstIndex() + limits.compactEntriesMax - 1;
    this.#raft.compact(Math.min(through, stepEnd) as LogIndex);
  }

  #takeProposals(): void {
    if (this.#proposals.length === 0) return;
    const proposals = joinProposals(this.#proposals, this.#limits);
    this.#proposals = emptyList();
    // By the log and not by the map, which may be old: no incarnation is ever given back.
    const { incarnation } = this.#raft;
    const stamp = { logTime: this.#logClock.now(), rangeEpoch: this.#epoch, incarnation };
    for (const { body, deadlineAt, answer, requests } of proposals) {
      stampCommand(body, stamp);
      const proposed = this.#raft.propose(EntryKind.command, body);
      switch (proposed.type) {
        case 'appended': {
          const displaced = this.#pending.add(proposed.index, proposed.term, { deadlineAt, answer, requests });
          this.#writesWait = true;
          displaced?.answer({
            type: 'unknown',
            detail: 'Leadership changed before the write was known to be committed.',
          });
          break;
        }
        case 'not_leader':
        case 'transferring':
          answer(notLeader);
          break;
        case 'overloaded':
          answer({ type: 'overloaded', detail: 'this partition has too many uncommitted bytes' });
          break;
        default:
          unreachable(proposed);
      }
    }
  }

  #send(messages: readonly Message[]): void {
    for (const message of messages) {
      const to = this.#hosts.hostOf(message.to);
      if (to === undefined) continue; // a stranger that was forgotten again
      this.#transport.send(to, this.partition, this.#stamped(message));
    }
  }

  /** What members tell each other beside Raft. */
  #stamped(message: Message): Message {
    switch (message.type) {
      case 'VoteResponse':
        return { ...message, ...this.#logClock.reading() };
      case 'HeartbeatResponse':
        return { ...message, termStamp: this.#termStamp(message.term) };
      case 'Heartbeat':
        return this.#stampedHeartbeat(message);
      default:
        return message;
    }
  }

  /** An answer that had to wait for the disk may speak of a term that is over. */
  #termStamp(term: Term): number {
    return term === this.#term && term === this.#raft.term ? (this.#options.stamps?.current ?? 0) : 0;
  }

  #stampedHeartbeat(heartbeat: Heartbeat): Heartbeat {
    const logTime = this.#logClock.now();
    const { configuration } = this.#raft.configuration;
    const { freshIndex, freshTime } = this.#freshness.heartbeat(logTime, this.#raft.committedBound(), configuration);
    return { ...heartbeat, logTime, freshIndex, freshTime };
  }

  #observe(message: Message): void {
    switch (message.type) {
      case 'VoteResponse':
        return this.#logClock.follow(message);
      case 'Heartbeat':
        this.#logClock.follow({ timeTerm: message.term, logTime: message.logTime });
        return this.#freshness.heard(message);
      case 'HeartbeatResponse':
        return this.#heartbeatAnswered(message);
      default:
        return;
    }
  }

  #heartbeatAnswered({ from, term: answeredTerm, logTime, termStamp }: HeartbeatResponse): void {
    const { role, term } = this.#leadership;
    if (role !== 'leader' || answeredTerm !== term) return;
    this.#freshness.heartbeatAnswered(from, logTime, this.#raft.configuration.configuration);
    const nodeId = this.#hosts.hostOf(from);
    if (nodeId !== undefined) this.#reads.heard({ replicaId: from, nodeId, termStamp });
  }

  #persist(persist: Persist | undefined): void {
    if (persist === undefined) return;
    this.#sizes.written(persist);
    // A leader's time is that of its own entries.
    if (!this.leads) this.#logClock.stored(persist.entries);
    const { partition } = this;
    const { install, hardState, truncateFrom, entries, compactThrough } = persist;
    const installed = install === undefined ? undefined : this.#onInstalled;
    this.#storage.appendLog({ partition, install, hardState, truncateFrom, entries, compactThrough }, () => {
      this.#durable = appended(this.#durable, persist);
      installed?.();
      this.#wake();
    });
  }

  /**
   * The core takes it or not; if it does, state, log clock and all that waits here jump along, before anything else is
   * applied. Its `Ready` is taken in this very turn, and with its log write the storage turns to the staged state.
   */
  #install({ request, machineState, done }: Installing): void {
    if (this.#raft.installSnapshot(request) === 'not_needed') return done('not_needed');
    this.#takeState(machineState);
    this.#advanced = true;
    this.#logClock.applied(timeOf(machineState));
    this.#sweeper.installed();
    this.#onInstalled = () => {
      done('installed');
      this.#observer?.replaced();
    };
    // Committed or replaced, here it can't be told any more.
    for (const waiting of this.#pending.takeUpTo(request.index)) {
      waiting.answer({
        type: 'unknown',
        detail: 'A snapshot replaced the log before the write was known to be committed.',
      });
    }
    this.#writesWait = this.#pending.size > 0;
  }

  #sendSnapshots(due: readonly ReplicaId[]): void {
    if (due.length === 0) return;
    const { partition, self, onSnapshotDue } = this.#options;
    for (const replicaId of due) {
      const nodeId = this.#hosts.hostOf(replicaId);
      const { term } = this.#leadership;
      if (nodeId === undefined) this.snapshotEnded(replicaId);
      else onSnapshotDue({ partition, from: self.replicaId, to: { replicaId, nodeId }, term });
    }
  }

  #apply(committed: readonly Entry[]): void {
    for (const entry of committed) {
      if (entry.kind === EntryKind.command) this.#applyCommand(entry);
      else this.#applyOther(entry);
    }
    const last = committed.at(-1);
    if (last !== undefined) this.#raft.applied(last.index);
  }

  #applyCommand(entry: Entry): void {
    const applied = applyCommand({ epoch: this.#epoch }, this.#state, this.#machineState, entry);
    this.#logClock.applied(timeOf(applied.state));
    this.#stage(applied.writes, applied.state, entry, applied);
  }

  /** A term's no-op, or a configuration, which Raft itself has acted upon: the state keeps it for the time after the log. */
  #applyOther(entry: Entry): void {
    const { index, body, kind } = entry;
    const configuration = kind === EntryKind.configuration ? { index, body } : undefined;
    this.#stage([], applyNoop(this.#machineState, entry), entry, undefined, configuration);
  }

  /** Changes and applied index go to storage together; then the one who waited for this entry is answered. */
  #stage(
    writes: Parameters<Storage['stageState']>[1],
    state: MachineState,
    entry: Entry,
    applied: Pick<Applied, 'result' | 'replayed' | 'kept'> | undefined,
    configuration?: StoredConfiguration,
  ): void {
    assert(entry.index === this.#machineState.appliedIndex + 1, 'entries are applied one after the other, each once');
    this.#takeState(state);
    this.#storage.stageState(this.partition, writes, state, configuration, applied?.kept);
    this.#advanced = true;
    if (this.#growsOld) this.#sweeper.applied(writes);
    this.#observer?.applied(writes);
    if (!this.#writesWait) return;
    const settled = this.#pending.settle(entry.index, entry.term);
    this.#writesWait = this.#pending.size > 0;
    if (settled === undefined) return;
    // Committed means: durable on a majority. Another leader's entry in this place means that ours never will be.
    if (!settled.own || applied === undefined) return settled.waiting.answer(notLeader);
    const { result, replayed } = applied;
    settled.waiting.answer({ type: 'result', term: entry.term, result, replayed, logTime: this.#logClock.now() });
  }

  #takeState(state: MachineState): void {
    this.#machineState = state;
    this.#growsOld = state.expiring + state.remembered > 0;
  }

  #point(): ChangePoint {
    return { incarnation: this.#raft.incarnation, index: this.#machineState.appliedIndex };
  }

  #membersOn(nodeId: NodeId): readonly ReplicaId[] {
    return membersOf(this.#raft.configuration.configuration).filter((id) => this.#hosts.hostOf(id) === nodeId);
  }

  #changeLeadership(leadership: Leadership): void {
    this.#leadership = leadership;
    this.#leads = leadership.role === 'leader';
    this.#reads.leadershipChanged();
    this.#freshness.leadershipChanged();
    if (leadership.role === 'leader') this.#logClock.lead(leadership.term);
    if (leadership.leader !== noReplica) this.#leaderSeen = true;
    this.#options.onRole?.(leadership.role);
    this.#options.onLeader(this.leader());
  }
}
