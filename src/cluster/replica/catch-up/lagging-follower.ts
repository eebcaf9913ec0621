/**
 * Decides what one lagging follower may cost its leader: how much log is held for it, and how much clients may write.
 *
 * While the follower makes progress, the entries that it lacks are held. Writes are delayed only for a repair, which is a
 * learner or the receiver of a snapshot. They must then keep the backlog under a ceiling. During the transfer, the ceiling
 * rises from half of the budget towards all of it, so writes are paced by the progress instead of stopping at a limit.
 * Afterwards it falls with every acknowledged entry, so the follower catches up even if it is slower than the writers.
 *
 * A delay must buy something. It makes a learner a voter, which ends the move. But a voter that is slower than the writers
 * falls behind again as soon as they resume, and would throttle a healthy majority for good. So a voter that merely lags
 * delays no write, and one that has had a snapshot does so only while it is about to catch up. Any follower that the writes
 * have outrun nevertheless delays none for ten times as long as its attempt took.
 */
import type { SnapshotProgress } from '../../../core/ports/snapshot.ts';
import type { LogIndex } from '../../../core/raft/types.ts';
import type { LogSizes } from '../log-sizes.ts';

/** The size that one log of a node may reach for its followers. */
export interface LogSpace {
  /** Writes are paced so that a repair needs no more. */
  readonly budgetBytes: number;
  /** No more is held for a follower, unless a paced transfer has needed it. */
  readonly lagBytesMax: number;
  /** No more is held for any follower. Writes whose time runs out pass the meter, so a transfer can exceed its budget. */
  readonly diskBytesMax: number;
}

export interface FollowerView {
  readonly nowMs: number;
  readonly log: LogSizes;
  readonly space: LogSpace;
  readonly matchIndex: LogIndex;
  readonly transfer: SnapshotProgress | undefined;
  readonly isLearner: boolean;
  /** Its node is low on disk space, so the backlog might fill it. */
  readonly isLow: boolean;
  /** It lags by so little that it could be promoted. */
  readonly isNear: boolean;
}

export type FollowerNeed =
  | { readonly type: 'nothing' }
  /** The entries after `index` stay, and clients may add `allowanceBytes` to them. That is negative after an excess. */
  | { readonly type: 'log'; readonly index: LogIndex; readonly allowanceBytes: number }
  /** The backlog has just exceeded its limit, and is no longer held. */
  | { readonly type: 'outrun'; readonly lagBytes: number };

/** The part of a catch-up in which the follower receives entries. */
interface Approach {
  readonly startedAt: number;
  readonly startLagBytes: number;
  acknowledgedBytes: number;
  ceilingBytes: number;
}

/** Without progress for this long, a follower delays no write. One large entry takes seconds on a thin link. */
const delaysIdleMsMax = 10_000;
/** Nor does it hold the log after this long, in which an interrupted transfer can resume or a node can restart. */
const holdsIdleMsMax = 30_000;
/** Storage indexes each entry in memory, at 12 bytes, and allows twice this many in one log. */
const heldEntriesMax = 2 ** 23;
/** The first acknowledgements take a while, so the ceiling follows the backlog for this long. */
const approachGraceMs = 2000;
/** Writers may add this share of what the follower acknowledges. Slower ones are never delayed. */
const writersShare = 3 / 4;
/** A voter is about to catch up if it acknowledges as much as its backlog in this time. */
const voterBacklogMsMax = 60_000;
const restFactor = 10;

const nothing: FollowerNeed = { type: 'nothing' };

export class LaggingFollower {
  #startedAt: number;
  /** The follower will continue after this entry. Undefined until that is known, and once it has been outrun. */
  #index: LogIndex | undefined;
  #matchIndex: LogIndex;
  #transfer: SnapshotProgress | undefined;
  #progressAt = -Infinity;
  #approach: Approach | undefined;
  /** Since it was last near. */
  #hasHadSnapshot = false;
  #restsUntil = -Infinity;

  constructor(nowMs: number, matchIndex: LogIndex) {
    this.#startedAt = nowMs;
    this.#matchIndex = matchIndex;
  }

  /** Called at every tick. */
  need(view: FollowerView): FollowerNeed {
    const { nowMs, log, space, isLow } = view;
    this.#observe(view);
    const index = this.#index;
    if (index === undefined || index < log.firstIndex() - 1 || isLow || nowMs - this.#progressAt > holdsIdleMsMax) {
      this.#approach = undefined;
      this.#startedAt = nowMs;
      return nothing;
    }
    const lagBytes = log.bytesAfter(index);
    const entryBytes = lagBytes / (log.lastIndex() - index);
    const bytesMax = Math.min(space.diskBytesMax, lagBytes === 0 ? Infinity : heldEntriesMax * entryBytes);
    if (lagBytes > Math.min(bytesMax, this.#lagBytesMax(view))) return this.#outrun(nowMs, lagBytes);
    // The budget is at most half of what may be held, because writes whose time runs out pass the meter and exceed it.
    const ceilingBytes = this.#ceilingBytes(view, lagBytes, Math.min(space.budgetBytes, bytesMax / 2));
    return { type: 'log', index, allowanceBytes: ceilingBytes - lagBytes };
  }

  /** Keeps the last position while the follower shows none: after the end of a transfer, and after its restart. */
  #observe({ nowMs, log, matchIndex, transfer }: FollowerView): void {
    if (transfer !== undefined && transfer.index > matchIndex) {
      const isNew = transfer.index !== this.#transfer?.index;
      if (isNew) this.#index = transfer.index;
      if (isNew || transfer.sentBytes > (this.#transfer?.sentBytes ?? 0)) this.#progressAt = nowMs;
      this.#transfer = transfer;
      this.#approach = undefined;
      this.#hasHadSnapshot = true;
    } else if (matchIndex > this.#matchIndex && matchIndex >= (this.#index ?? log.firstIndex() - 1)) {
      const lagBytes = log.bytesAfter(matchIndex);
      const bytes = log.bytesAfter(this.#index ?? matchIndex) - lagBytes;
      this.#approach ??= { startedAt: nowMs, startLagBytes: lagBytes, acknowledgedBytes: 0, ceilingBytes: Infinity };
      this.#approach.acknowledgedBytes += bytes;
      this.#approach.ceilingBytes -= (1 - writersShare) * bytes;
      this.#index = matchIndex;
      this.#progressAt = nowMs;
      this.#transfer = undefined;
    }
    this.#matchIndex = Math.max(this.#matchIndex, matchIndex) as LogIndex;
  }

  /** A transfer ends by itself, so a paced one needs no limit but the disk. Afterwards, its backlog must not keep growing. */
  #lagBytesMax({ nowMs, space }: FollowerView): number {
    if (nowMs < this.#restsUntil) return space.lagBytesMax;
    if (this.#approach === undefined) return Infinity;
    return Math.max(space.lagBytesMax, this.#approach.startLagBytes + space.lagBytesMax / 4);
  }

  /** Infinity if the follower delays no write. */
  #ceilingBytes(view: FollowerView, lagBytes: number, budgetBytes: number): number {
    const { nowMs, isLearner, isNear } = view;
    if (isNear) this.#hasHadSnapshot = false;
    const mayDelay =
      (isLearner || this.#hasHadSnapshot) && nowMs >= this.#restsUntil && nowMs - this.#progressAt <= delaysIdleMsMax;
    if (this.#transfer !== undefined) return mayDelay ? transferCeilingBytes(this.#transfer, budgetBytes) : Infinity;
    const approach = this.#approach;
    if (approach === undefined) return Infinity;
    const elapsedMs = nowMs - approach.startedAt;
    const isHopeful = isLearner || lagBytes * elapsedMs <= approach.acknowledgedBytes * voterBacklogMsMax;
    if (mayDelay && isHopeful && elapsedMs >= approachGraceMs) return isNear ? Infinity : approach.ceilingBytes;
    // Writes that were not delayed leave no debt, and keep a margin for bursts.
    approach.ceilingBytes = Math.max(lagBytes, Math.min(budgetBytes, lagBytes + lagBytes / 8));
    return mayDelay && isHopeful && !isNear ? Math.max(budgetBytes, approach.startLagBytes) : Infinity;
  }

  #outrun(nowMs: number, lagBytes: number): FollowerNeed {
    if (nowMs >= this.#restsUntil) this.#restsUntil = nowMs + restFactor * (nowMs - this.#startedAt);
    this.#index = undefined;
    this.#approach = undefined;
    return { type: 'outrun', lagBytes };
  }
}

/** It never stops rising, because a transfer can send far more than `totalBytes`, which omits leases and other records. */
function transferCeilingBytes({ sentBytes, totalBytes }: SnapshotProgress, budgetBytes: number): number {
  const share = sentBytes === 0 ? 0 : sentBytes / (sentBytes + totalBytes);
  return (budgetBytes * (1 + share)) / 2;
}
