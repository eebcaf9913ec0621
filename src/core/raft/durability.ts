/**
 * Tracks the writes handed out to storage, their completions, and the messages that wait for them.
 *
 * Safety (paper, figure 2: "updated on stable storage before responding"): a message that depends on a term, a vote or
 * an entry is sent only once that state is durable. It is held here, attached to the next write, and released when that
 * write completes.
 *
 * Safety (the ABA race of asynchronous appends): a completion is matched to its write by sequence number, never by
 * index and term. A truncation lowers the last index of every pending write and drops the messages attached to them.
 * The late completion of a replaced entry is therefore ignored, even if its replacement has the same index and term.
 * Entries below the truncation are unchanged on disk and still count.
 */
import { assert } from '../../base/assert.ts';
import { appended, emptyList } from '../../base/lists.ts';
import type { Entry, HardState, LogIndex, Message, Persist, SnapshotPoint, Term } from './types.ts';

interface PendingWrite {
  readonly hardState: HardState;
  /** Completions are FIFO, so the log is durable up to here once this write completes. A truncation lowers it. */
  lastIndex: LogIndex;
  truncatedSince: boolean;
}

export class Durability {
  /** The numbers of the last write handed out and the last completed. They are equal when no write is pending. */
  #sequence = 0;
  #completedSequence = 0;
  /** With `#handedOut`, the fields of the newest write. Inlined to save an allocation when it is the only one. */
  #newestLastIndex = 0 as LogIndex;
  #newestTruncatedSince = false;
  /** The other pending writes, oldest first. */
  #earlier: PendingWrite[] = emptyList();
  #held: Message[] = emptyList();
  #install: SnapshotPoint | undefined;
  #truncateFrom: LogIndex | undefined;
  #compactThrough: LogIndex | undefined;
  #waitedTicks = 0;
  /** Since the newest term or vote was handed out, and what the last two took to become durable. */
  #voteWaitedTicks = 0;
  #lastVoteTicks = 0;
  /** The last before the newest was handed out. Votes that wait behind one stall thus count as one. */
  #earlierVoteTicks = 0;
  #voteTicks = 0;
  #handedOutIndex: LogIndex;
  #durableIndex: LogIndex;
  #handedOut: HardState;
  #durable: HardState;

  constructor(stored: { readonly lastIndex: LogIndex; readonly hardState: HardState }) {
    this.#handedOutIndex = stored.lastIndex;
    this.#durableIndex = stored.lastIndex;
    this.#handedOut = stored.hardState;
    this.#durable = stored.hardState;
  }

  /** Entries up to here are on disk exactly as they are in the log. Never above `handedOutIndex`. */
  get durableIndex(): LogIndex {
    return this.#durableIndex;
  }

  /** Entries up to here are on disk or being written. */
  get handedOutIndex(): LogIndex {
    return this.#handedOutIndex;
  }

  /** True if this term and vote are durable. They never return to an earlier value, so equality is enough. */
  holds(state: HardState): boolean {
    return sameHardState(this.#durable, state);
  }

  /** Holds a message until the member's current state is durable. */
  hold(message: Message): void {
    this.#held = appended(this.#held, message);
  }

  /** Drops the held messages when the term changes, because they belong to the old term. */
  forgetHeld(): void {
    if (this.#held.length > 0) this.#held = emptyList();
  }

  /** Records that the entries from `index` on were removed. */
  truncated(index: LogIndex): void {
    this.#invalidateAbove((index - 1) as LogIndex);
    if (index > this.#handedOutIndex) return;
    this.#handedOutIndex = (index - 1) as LogIndex;
    this.#truncateFrom = Math.min(this.#truncateFrom ?? index, index) as LogIndex;
  }

  /**
   * Records that a snapshot replaced the log. Safety: pending writes belong to the old log and no longer count. No
   * index is durable until the write that installs the snapshot completes.
   */
  installed(point: SnapshotPoint): void {
    this.#invalidateAbove(0 as LogIndex);
    this.#handedOutIndex = point.index;
    this.#truncateFrom = undefined;
    this.#compactThrough = undefined;
    this.#install = point;
  }

  /** Stops counting entries above `index`, whether they are durable or being written. */
  #invalidateAbove(index: LogIndex): void {
    for (const write of this.#earlier) {
      write.lastIndex = Math.min(write.lastIndex, index) as LogIndex;
      write.truncatedSince = true;
    }
    this.#newestLastIndex = Math.min(this.#newestLastIndex, index) as LogIndex;
    this.#newestTruncatedSince = true;
    this.#durableIndex = Math.min(this.#durableIndex, index) as LogIndex;
  }

  compacted(through: LogIndex): void {
    this.#compactThrough = through;
  }

  tick(): void {
    if (!this.#isOutstanding()) return;
    this.#waitedTicks += 1;
    this.#voteWaitedTicks += 1;
  }

  /** Ticks that this disk needs for a term or vote: the shorter of the last two, so that one stall does not count. */
  get voteTicks(): number {
    return this.#voteTicks;
  }

  /** Ticks for which storage has had a pending write and completed none. 0 if no write is pending. */
  get waitedTicks(): number {
    return this.#waitedTicks;
  }

  /** True if there is state to persist, or a held message to attach to a write. */
  isDue(lastIndex: LogIndex, hardState: HardState): boolean {
    if (this.#install !== undefined || this.#compactThrough !== undefined) return true;
    return lastIndex > this.#handedOutIndex || this.#held.length > 0 || !sameHardState(this.#handedOut, hardState);
  }

  /** Creates the next write. `entries` are all those after `handedOutIndex`, and `hardState` is the current one. */
  handOut(entries: readonly Entry[], hardState: HardState): Persist {
    const truncateFrom = this.#truncateFrom;
    const first = entries[0]?.index;
    assert(first === undefined || first === this.#handedOutIndex + 1, 'entries are handed out without a gap');
    assert(truncateFrom === undefined || truncateFrom === first, 'truncated entries are replaced in the same batch');
    if (this.#isOutstanding()) this.#earlier = appended(this.#earlier, this.#newest());
    const changed = !sameHardState(this.#handedOut, hardState);
    const persist: Persist = {
      sequence: ++this.#sequence,
      hardState: changed ? hardState : undefined,
      install: this.#install,
      truncateFrom,
      compactThrough: this.#compactThrough,
      entries,
      messagesAfterPersist: this.#held,
    };
    if (this.#held.length > 0) this.#held = emptyList();
    this.#install = undefined;
    this.#truncateFrom = undefined;
    this.#compactThrough = undefined;
    this.#handedOutIndex = (this.#handedOutIndex + entries.length) as LogIndex;
    if (changed) {
      this.#handedOut = hardState;
      this.#voteWaitedTicks = 0;
      this.#earlierVoteTicks = this.#lastVoteTicks;
    }
    this.#newestLastIndex = this.#handedOutIndex;
    this.#newestTruncatedSince = false;
    return persist;
  }

  /**
   * Completes the oldest pending write and returns the messages that it releases. Returns none if the term has changed
   * or the log was truncated since: they may no longer be true, and Raft tolerates a lost message but not a false one.
   */
  completed({ sequence, messagesAfterPersist }: Persist, currentTerm: Term): readonly Message[] {
    assert(
      this.#isOutstanding() && sequence === this.#completedSequence + 1,
      () => `completion ${sequence} out of order`,
    );
    const { hardState, lastIndex, truncatedSince } =
      sequence === this.#sequence ? this.#newest() : (this.#earlier.shift() as PendingWrite);
    this.#completedSequence = sequence;
    this.#waitedTicks = 0;
    if (this.#durable !== hardState) {
      this.#durable = hardState;
      this.#voteTicks = Math.min(this.#earlierVoteTicks, this.#voteWaitedTicks);
      this.#lastVoteTicks = this.#voteWaitedTicks;
    }
    this.#durableIndex = Math.max(this.#durableIndex, lastIndex) as LogIndex;
    return hardState.currentTerm === currentTerm && !truncatedSince ? messagesAfterPersist : emptyList();
  }

  #isOutstanding(): boolean {
    return this.#completedSequence < this.#sequence;
  }

  #newest(): PendingWrite {
    return { hardState: this.#handedOut, lastIndex: this.#newestLastIndex, truncatedSince: this.#newestTruncatedSince };
  }
}

function sameHardState(a: HardState, b: HardState): boolean {
  return a.currentTerm === b.currentTerm && a.votedFor === b.votedFor;
}
