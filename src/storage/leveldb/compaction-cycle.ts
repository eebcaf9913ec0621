/**
 * Tracks LevelDB's position between two level-0 compactions, and can start the next one early.
 *
 * LevelDB flushes each full memtable to level 0, and compacts that level when it has four tables. Steady writes
 * therefore cause compactions in a cycle, which is measured here in bytes written. LevelDB does not report when a
 * compaction starts, so the level-0 table count is polled at each batch. Without writes there is nothing to detect.
 */
import type { LevelDatabase } from './level-database.ts';

/** LevelDB's `kL0_CompactionTrigger`. */
export const level0CompactionTrigger = 4;

export interface CompactionCycleOptions {
  readonly database: Pick<LevelDatabase, 'level0Tables' | 'compactLevel0'>;
  readonly onFailure: (error: unknown) => void;
}

export class CompactionCycle {
  readonly #options: CompactionCycleOptions;
  #onBegan: () => void = () => undefined;
  #tables = 0;
  #isCompacting = false;
  /** Bytes written since the last compaction started. Undefined until one has been observed. */
  #bytes: number | undefined;
  /** Bytes written during the last complete cycle. */
  #cycleBytes: number | undefined;
  #earlyAt = Infinity;
  #earlyCompaction: Promise<void> | undefined;
  #stopped = false;

  constructor(options: CompactionCycleOptions) {
    this.#options = options;
  }

  /** 0 when a compaction starts, about 1 when the next is due, more if it is late. Undefined before a full cycle. */
  position(): number | undefined {
    return this.#bytes === undefined || this.#cycleBytes === undefined ? undefined : this.#bytes / this.#cycleBytes;
  }

  /** Calls `listener` whenever a compaction has started. Replaces the previous listener. */
  onBegan(listener: () => void): void {
    this.#onBegan = listener;
  }

  /** Call for each batch that is submitted to the database. */
  wrote(bytes: number): void {
    if (this.#bytes !== undefined) this.#bytes += bytes;
    const before = this.#tables;
    this.#tables = this.#options.database.level0Tables();
    const isDue = this.#tables >= level0CompactionTrigger;
    const hasEnded = this.#tables < before;
    // Since the last poll, a compaction may have started and ended, or one may have ended and the next started.
    const hasBegun = isDue ? hasEnded || !this.#isCompacting : hasEnded && !this.#isCompacting;
    this.#isCompacting = isDue || (this.#isCompacting && !hasEnded);
    if (hasBegun) this.#startCycle(true);
    else if ((this.position() ?? 0) >= this.#earlyAt) this.#compactEarly();
  }

  /** Starts the next compaction early, at `position`. The one after it follows a full cycle later. */
  compactEarlyAt(position: number): void {
    this.#earlyAt = position;
  }

  /** Resolves once the database may be closed. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#earlyCompaction;
  }

  #startCycle(isWholeCycle: boolean): void {
    if (isWholeCycle && this.#bytes !== undefined) this.#cycleBytes = this.#bytes;
    this.#bytes = 0;
    this.#earlyAt = Infinity;
    this.#onBegan();
  }

  #compactEarly(): void {
    if (this.#stopped || this.#earlyCompaction !== undefined) return;
    this.#isCompacting = true;
    this.#startCycle(false);
    this.#earlyCompaction = this.#options.database.compactLevel0().then(
      () => {
        this.#earlyCompaction = undefined;
        this.#isCompacting = false;
        this.#tables = this.#options.database.level0Tables();
      },
      (error: unknown) => this.#options.onFailure(error),
    );
  }
}
