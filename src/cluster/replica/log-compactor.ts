/** Tracks the size of a replica's log and compacts it. `compaction.ts` decides how far. */
import type { PartitionId } from '../../core/ports/ids.ts';
import type { Storage } from '../../core/ports/storage.ts';
import type { Raft } from '../../core/raft/raft.ts';
import type { LogIndex, Persist } from '../../core/raft/types.ts';
import type { CatchUp } from './catch-up/catch-up.ts';
import {
  type CompactionLimits,
  compactionPoint,
  type CompactionView,
  discardPoint,
  isCompactionDue,
} from './compaction.ts';
import type { ReplicaLimits } from './limits.ts';
import type { LogSizes } from './log-sizes.ts';
import type { ReplicaOptions } from './options.ts';

type LogCompactorLimits = CompactionLimits & Pick<ReplicaLimits, 'compactEntriesMax' | 'replayedBytesMax'>;

export type LogByteLimits = Pick<CompactionLimits, 'logKeepBytes' | 'logBytesMax'>;

export interface LogCompactorOptions {
  readonly partition: PartitionId;
  readonly log: LogSizes;
  readonly catchUp: Pick<CatchUp, 'heldIndex'>;
  readonly raft: Pick<Raft, 'status' | 'compact' | 'configuration' | 'firstIndex'>;
  readonly storage: Pick<Storage, 'durableAppliedIndex' | 'reclaimLog'>;
  readonly pinnedIndex: ReplicaOptions['pinnedIndex'];
  readonly limits: LogCompactorLimits;
  readonly range: () => { readonly isOpen: boolean };
}

/** Entries are discarded early only if they make up this share of `logKeepBytes`. */
const discardedShareMin = 1 / 64;

/** No watch reads the log of a child that is being filled, and each retained load adds to the space of its split. */
const closedKeepBytesMax = 16 * 1024 * 1024;

export class LogCompactor {
  readonly #options: LogCompactorOptions;
  readonly #sizes: LogSizes;

  constructor(options: LogCompactorOptions) {
    this.#options = options;
    this.#sizes = options.log;
  }

  get logBytes(): number {
    return this.#sizes.bytes();
  }

  /** Must see every log write. */
  written(persist: Persist): void {
    this.#sizes.written(persist);
  }

  /** Compacts one bounded step if the log exceeds its limits. `tighter` replaces the configured byte limits. */
  compactIfDue(tighter?: LogByteLimits): void {
    let limits = tighter === undefined ? this.#options.limits : { ...this.#options.limits, ...tighter };
    if (this.logBytes > closedKeepBytesMax && !this.#options.range().isOpen) {
      limits = { ...limits, logKeepBytes: Math.min(limits.logKeepBytes, closedKeepBytesMax) };
    }
    if (!isCompactionDue(this.#sizes, limits)) return;
    const through = compactionPoint(this.#view(), limits);
    if (through !== undefined) this.#compactStep(through);
  }

  /** Compacts one bounded step of the entries up to `last`, whatever the retention, and returns their disk space. */
  discard(last: number): void {
    const { partition, storage, limits } = this.#options;
    if (!this.#sizes.hasBytesThrough(last as LogIndex, discardedShareMin * limits.logKeepBytes)) return;
    const through = discardPoint(this.#view(), last);
    if (through === undefined) return;
    this.#compactStep(through);
    storage.reclaimLog(partition);
  }

  /**
   * Makes a new replica start from a snapshot, by compacting the first entry. A replayed log would reach the new node
   * at any rate, and without a check of its free space, where it takes its own size on top of the state's. Followers
   * do this too, because one of them may become the leader during the move.
   */
  preventReplay(): void {
    const { partition, raft, storage, limits } = this.#options;
    const first = 1 as LogIndex;
    if (raft.firstIndex > first || raft.configuration.configuration.learners.length === 0) return;
    if (this.logBytes > limits.replayedBytesMax && storage.durableAppliedIndex(partition) >= first) raft.compact(first);
  }

  #view(): CompactionView {
    const { partition, raft, storage, pinnedIndex, catchUp } = this.#options;
    const { progress: followers } = raft.status();
    const durableAppliedIndex = storage.durableAppliedIndex(partition);
    const { heldIndex } = catchUp;
    return { log: this.#sizes, durableAppliedIndex, followers, pinnedIndex: pinnedIndex(partition), heldIndex };
  }

  #compactStep(through: LogIndex): void {
    const { raft, limits } = this.#options;
    const stepEnd = this.#sizes.firstIndex() + limits.compactEntriesMax - 1;
    raft.compact(Math.min(through, stepEnd) as LogIndex);
  }
}
