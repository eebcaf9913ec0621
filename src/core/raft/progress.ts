/**
 * A leader's view of one follower (paper, figure 2: `nextIndex`, `matchIndex`), in one of three states:
 *
 * - `probe`: the point where the logs match is unknown. The leader sends one AppendEntries, then waits for its response
 *   or a heartbeat response.
 * - `replicate`: the logs match at `matchIndex`. AppendEntries are pipelined within a window, and `nextIndex` advances
 *   without waiting for responses.
 * - `snapshot`: the follower needs compacted entries. It receives a snapshot, and no entries until that transfer ends.
 */
import { assert } from '../../base/assert.ts';
import type { LogIndex, ProgressStatus, RaftLimits, ReplicaId } from './types.ts';

type Window = Pick<RaftLimits, 'inflightMessagesMax' | 'inflightBytesMax'>;

export class Progress {
  readonly replicaId: ReplicaId;
  readonly #inflight: Inflight;
  #state: ProgressStatus['state'] = 'probe';
  #matchIndex = 0 as LogIndex;
  #nextIndex: LogIndex;
  #probeSent = false;
  /** The follower has responded in this term since the last quorum check. */
  recentlyActive = false;
  #activeBefore = false;
  /** The follower has responded since the leader last woke. Earlier responses do not allow quiescing again. */
  respondedSinceWake = false;
  /** The follower has accepted entries in the current heartbeat interval. */
  acceptedEntries = false;
  /** The newest ReadIndex round that the follower has acknowledged. */
  acknowledgedRound = 0;
  /** The highest index that the messages sent so far allow the follower to commit. It only saves commit notices. */
  sentCommitIndex = 0 as LogIndex;
  /**
   * A new learner is sent nothing until the entry that adds it is committed. If that entry were truncated, its id could
   * be assigned again, and two replicas must never be created with the same id.
   */
  held = false;
  /**
   * The last heartbeat is unacknowledged. Only its first response triggers the resending of lost messages. Reads cause
   * frequent rounds, whose responses must not each trigger a resend.
   */
  repairDue = true;

  constructor(replicaId: ReplicaId, nextIndex: LogIndex, window: Window) {
    this.replicaId = replicaId;
    this.#nextIndex = nextIndex;
    this.#inflight = new Inflight(window);
  }

  get state(): ProgressStatus['state'] {
    return this.#state;
  }

  /** The highest index known to match and be durable on the follower. Within a term, only `restarted` lowers it. */
  get matchIndex(): LogIndex {
    return this.#matchIndex;
  }

  /** The next entry to send. Always above `matchIndex`, because the follower already has everything up to there. */
  get nextIndex(): LogIndex {
    return this.#nextIndex;
  }

  canSend(): boolean {
    if (this.held) return false;
    if (this.#state === 'replicate') return !this.#inflight.isFull();
    return this.#state === 'probe' && !this.#probeSent;
  }

  recordResponse(): void {
    this.recentlyActive = true;
    this.respondedSinceWake = true;
  }

  sentCommit(index: LogIndex): void {
    if (index > this.sentCommitIndex) this.sentCommitIndex = index;
  }

  /** Records an AppendEntries with entries up to `lastIndex`, which is `nextIndex - 1` if it was empty. */
  sent(lastIndex: LogIndex, bodyBytes: number): void {
    assert(this.canSend(), 'sent to a follower that had to wait');
    if (this.#state === 'probe') {
      this.#probeSent = true;
      return;
    }
    assert(lastIndex >= this.#nextIndex, 'replication sends something');
    this.#nextIndex = (lastIndex + 1) as LogIndex;
    this.#inflight.add(lastIndex, bodyBytes);
  }

  /** Records that the follower has the log up to `index`. Returns whether `matchIndex` advanced. */
  succeeded(index: LogIndex): boolean {
    const grew = index > this.#matchIndex;
    if (grew) this.#matchIndex = index;
    this.#nextIndex = Math.max(this.#nextIndex, this.#matchIndex + 1) as LogIndex;
    if (this.#state === 'replicate') this.#inflight.freeTo(index);
    else if (this.#state === 'probe' && index >= this.#matchIndex) this.#become('replicate');
    return grew;
  }

  /**
   * Handles the rejection of an AppendEntries with `prevLogIndex` = `rejected`. The logs cannot match above `hint`.
   * Returns false, and changes nothing, if the rejection is stale. Safety: `nextIndex` stays above `matchIndex`.
   */
  refused(rejected: LogIndex, hint: LogIndex): boolean {
    if (this.#state === 'replicate') {
      if (rejected <= this.#matchIndex) return false;
      this.#become('probe');
      return true;
    }
    if (this.#state === 'snapshot' || rejected !== this.#nextIndex - 1) return false;
    this.#nextIndex = Math.max(Math.min(rejected, hint + 1), this.#matchIndex + 1) as LogIndex;
    this.#probeSent = false;
    return true;
  }

  /** Allows another probe, because the one in flight may have been lost. */
  allowProbe(): void {
    this.#probeSent = false;
  }

  /**
   * The follower's process restarted. Safety: its earlier acknowledgements are discarded, in case its disk was restored
   * to an older state. This is the only time that `matchIndex` decreases within a term. The commit index is unaffected.
   * Probing starts at the end of the log, so a follower that lost nothing matches at once.
   */
  restarted(lastIndex: LogIndex): void {
    this.#matchIndex = 0 as LogIndex;
    this.#become('probe');
    this.#nextIndex = (lastIndex + 1) as LogIndex;
    this.forgetActivity();
    this.acknowledgedRound = 0;
    this.repairDue = true;
  }

  /** The follower counts as unresponsive until its next response. */
  forgetActivity(): void {
    this.recentlyActive = false;
    this.#activeBefore = false;
    this.respondedSinceWake = false;
  }

  becomeSnapshot(): void {
    this.#become('snapshot');
  }

  /** The follower has acknowledged entries up to the start of the leader's log. */
  leaveSnapshot(): void {
    this.#become('probe');
  }

  /** The transfer succeeded or failed. The response to a probe at the end of the log shows the follower's position. */
  snapshotEnded(lastIndex: LogIndex): void {
    this.#become('probe');
    this.#nextIndex = (lastIndex + 1) as LogIndex;
  }

  #become(state: ProgressStatus['state']): void {
    this.#state = state;
    this.#nextIndex = (this.#matchIndex + 1) as LogIndex;
    this.#probeSent = false;
    this.#inflight.clear();
  }

  startQuorumInterval(): void {
    this.#activeBefore = this.recentlyActive;
    this.recentlyActive = false;
  }

  /** The follower responded in this interval or the previous one. The current one alone may have only just begun. */
  get isActive(): boolean {
    return this.recentlyActive || this.#activeBefore;
  }

  status(): ProgressStatus {
    return {
      replicaId: this.replicaId,
      matchIndex: this.#matchIndex,
      nextIndex: this.#nextIndex,
      state: this.#state,
      recentlyActive: this.isActive,
    };
  }
}

/** The unacknowledged AppendEntries, bounded by count and by bytes. */
class Inflight {
  readonly #window: Window;
  #count = 0;
  #bytesTotal = 0;
  /** The oldest message's last index and body bytes. Inlined, because with many groups it is usually the only one. */
  #oldestLast = 0;
  #oldestBytes = 0;
  /** A ring buffer of (last index, body bytes) pairs for the other messages. */
  readonly #ring: number[] = [];
  #start = 0;

  constructor(window: Window) {
    this.#window = window;
  }

  /** The byte limit is checked before adding, so a single oversized message fits an empty window. */
  isFull(): boolean {
    return this.#count >= this.#window.inflightMessagesMax || this.#bytesTotal >= this.#window.inflightBytesMax;
  }

  add(lastIndex: LogIndex, bytes: number): void {
    if (this.#count === 0) {
      this.#oldestLast = lastIndex;
      this.#oldestBytes = bytes;
    } else {
      const at = 2 * ((this.#start + this.#count - 1) % this.#window.inflightMessagesMax);
      this.#ring[at] = lastIndex;
      this.#ring[at + 1] = bytes;
    }
    this.#count++;
    this.#bytesTotal += bytes;
  }

  /** Acknowledgements are cumulative, so a later one covers any that were lost. */
  freeTo(index: LogIndex): void {
    while (this.#count > 0 && this.#oldestLast <= index) {
      this.#bytesTotal -= this.#oldestBytes;
      this.#count--;
      if (this.#count > 0) this.#takeOldest();
    }
    // The window is usually empty. Reusing the first slots keeps them in the CPU cache.
    if (this.#count === 0) this.#start = 0;
  }

  #takeOldest(): void {
    this.#oldestLast = this.#ring[2 * this.#start] as number;
    this.#oldestBytes = this.#ring[2 * this.#start + 1] as number;
    this.#start = (this.#start + 1) % this.#window.inflightMessagesMax;
  }

  clear(): void {
    this.#start = 0;
    this.#count = 0;
    this.#bytesTotal = 0;
  }
}
