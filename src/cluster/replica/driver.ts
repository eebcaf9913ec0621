/**
 * Runs a replica's turns: passes its input to the pure core, and the core's output to storage, the network and the state
 * machine. `Replica` documents the inputs.
 *
 * Inputs wait in a mailbox and wake the replica. The node calls `drive` once per event loop turn on every woken
 * replica, and then flushes the transport and storage once for all of them.
 */
import { appended, emptyList } from '../../base/lists.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { InstallOutcome, StagedSnapshot } from '../../core/ports/snapshot.ts';
import type { Leadership, Message, Persist, Ready, ReplicaId } from '../../core/raft/types.ts';
import type { PendingInstall } from './applier.ts';
import type { Components } from './components.ts';
import { EarlyCampaign } from './early-campaign.ts';
import type { ReplicaOptions } from './options.ts';

export class ReplicaDriver {
  readonly #options: ReplicaOptions;
  readonly #parts: Components;
  readonly #wake: () => void;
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

  /** `wake` requests a turn. */
  constructor(options: ReplicaOptions, parts: Components, wake: () => void) {
    const { partition, self, clock, limits } = options;
    this.#options = options;
    this.#parts = parts;
    this.#wake = wake;
    this.#earlyCampaign = new EarlyCampaign({
      raft: parts.raft,
      partition,
      self: self.replicaId,
      clock,
      delayMs: limits.earlyCampaignDelayMs,
      farthestMs: options.farthestMs,
      wake: () => this.#wakeForEvent(),
    });
  }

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

  stop(detail: string): void {
    const { subscriptions, sweeper, leases, quotas, locks, proposals, reads, prefetchGate } = this.#parts;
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
    prefetchGate.stop();
    this.#parts.catchUp.reset();
  }

  get isStopped(): boolean {
    return this.#stopped;
  }

  get queuedMessages(): number {
    return this.#messages.length;
  }

  membersOn(nodeId: NodeId): readonly ReplicaId[] {
    return this.#parts.hosts.membersOn(nodeId, this.#parts.raft.configuration.configuration);
  }

  // Input.

  /** Runs the tick at once if the mailbox is empty, and otherwise in the next turn, after the mail. */
  tick(): void {
    if (this.#stopped) return;
    const { raft, applier, proposals, leases, locks, transactions, ticks, stamps, leadership } = this.#parts;
    if (leadership.leads) {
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

  receive(sender: NodeId, message: Message): void {
    if (this.#messages.length >= this.#options.limits.mailboxMessagesMax) return;
    if (!this.#parts.hosts.accepts(message.from, sender)) return;
    this.#messages = appended(this.#messages, message);
    this.#wake();
  }

  peerRestarted(nodeId: NodeId): void {
    const members = this.membersOn(nodeId);
    this.#messages = this.#messages.filter(({ from }) => !members.includes(from));
    for (const replicaId of members) this.#parts.raft.peerRestarted(replicaId);
    this.#parts.reads.forget(nodeId);
    this.peerGone(nodeId);
  }

  peerGone(nodeId: NodeId): void {
    this.#gonePeers.push(nodeId);
    this.#wakeForEvent();
  }

  stalled(): void {
    this.#parts.leases.stalled();
    this.#stalled = true;
    this.#wakeForEvent();
  }

  install(staged: StagedSnapshot): Promise<InstallOutcome> {
    if (this.#stopped) return Promise.resolve('stopped');
    return new Promise((done) => {
      this.#installs.push({ ...staged, done });
      this.#wakeForEvent();
    });
  }

  snapshotEnded(replica: ReplicaId): void {
    this.#snapshotsEnded.push(replica);
    this.#wakeForEvent();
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
    for (const nodeId of this.#gonePeers.splice(0)) this.#earlyCampaign.leaderGone(this.membersOn(nodeId));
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
    const { leadership, reads, freshness, commitLag, logClock, leases, quotas, locks } = this.#parts;
    if (leadership.leads) commitLag.led();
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
    const { partition, transport } = this.#options;
    for (const message of messages) {
      const to = this.#parts.hosts.hostOf(message.to);
      if (to !== undefined) transport.send(to, partition, this.#parts.stamps.stamp(message));
    }
  }

  #persist(persist: Persist): void {
    const { compactor, logClock, applier, prefetchGate, leadership } = this.#parts;
    const { partition, storage } = this.#options;
    const { install, hardState, truncateFrom, entries, compactThrough } = persist;
    compactor.written(persist);
    // A leader stamped these entries from its own clock and learns nothing from them.
    if (!leadership.leads) logClock.stored(entries);
    if (!leadership.leads) prefetchGate.appended(entries);
    const onInstalled = install === undefined ? undefined : applier.onInstalled;
    storage.appendLog({ partition, install, hardState, truncateFrom, entries, compactThrough }, () => {
      this.#durable = appended(this.#durable, persist);
      onInstalled?.();
      this.#wake();
    });
  }

  #sendSnapshot(replicaId: ReplicaId): void {
    const nodeId = this.#parts.hosts.hostOf(replicaId);
    if (nodeId === undefined) return this.snapshotEnded(replicaId);
    const { term } = this.#parts.leadership;
    const { partition, self } = this.#options;
    this.#options.onSnapshotDue({ partition, from: self.replicaId, to: { replicaId, nodeId }, term });
    this.#parts.catchUp.snapshotDue();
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
