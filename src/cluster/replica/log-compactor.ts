/** Tracks the size of a replica's log and compacts it. `compaction.ts` decides how far. */
import type { PartitionId } from '../../core/ports/ids.ts';
import type { Storage } from '../../core/ports/storage.ts';
import type { Raft } from '../../core/raft/raft.ts';
import type { LogIndex, Persist } from '../../core/raft/types.ts';
import { type CompactionLimits, compactionPoint, isCompactionDue } from './compaction.ts';
import { LogSizes } from './log-sizes.ts';
import type { ReplicaLimits, ReplicaOptions } from './options.ts';

type Limits = CompactionLimits & Pick<ReplicaLimits, 'compactEntriesMax'>;

export type LogByteLimits = Pick<CompactionLimits, 'logKeepBytes' | 'logBytesMax'>;

export interface LogCompactorOptions {
  readonly partition: PartitionId;
  /** The size of the recovered log. */
  readonly logBytes: number;
  readonly raft: Pick<Raft, 'status' | 'compact'>;
  readonly storage: Pick<Storage, 'durableAppliedIndex'>;
  readonly pinnedIndex: ReplicaOptions['pinnedIndex'];
  readonly limits: Limits;
}

export class LogCompactor {
  readonly #options: LogCompactorOptions;
  readonly #sizes: LogSizes;

  constructor(options: LogCompactorOptions) {
    this.#options = options;
    const { firstIndex, lastIndex } = options.raft.status();
    this.#sizes = new LogSizes({ firstIndex, lastIndex, bytes: options.logBytes });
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
    const limits = tighter === undefined ? this.#options.limits : { ...this.#options.limits, ...tighter };
    if (!isCompactionDue(this.#sizes, limits)) return;
    const { partition, raft, storage, pinnedIndex } = this.#options;
    const { progress: followers } = raft.status();
    const durableAppliedIndex = storage.durableAppliedIndex(partition);
    const view = { log: this.#sizes, durableAppliedIndex, followers, pinnedIndex: pinnedIndex(partition) };
    const through = compactionPoint(view, limits);
    if (through === undefined) return;
    const stepEnd = this.#sizes.firstIndex() + limits.compactEntriesMax - 1;
    raft.compact(Math.min(through, stepEnd) as LogIndex);
  }
}
