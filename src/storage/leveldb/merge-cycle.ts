/**
 * Where LevelDB stands between two of its merges, and how to have one begin earlier, once.
 *
 * It writes a full memtable out as a table, and merges these tables into what is below as soon as there are four. So under steady writes it merges for some time, waits until as much
 * was written again, and merges: a cycle, counted here in bytes that were written, whatever time they take. Nobody is told when a merge begins. But how many tables wait can be asked
 * for, and is, with each batch: where nothing is written, nothing is merged either.
 */
import type { LevelDatabase } from './level-database.ts';

/** LevelDB's `kL0_CompactionTrigger`. */
export const tablesToMerge = 4;

export interface MergeCycleOptions {
  readonly database: Pick<LevelDatabase, 'tablesWaiting' | 'mergeWaiting'>;
  readonly onFailure: (error: unknown) => void;
}

export class MergeCycle {
  readonly #options: MergeCycleOptions;
  #onBegan: () => void = () => undefined;
  #tables = 0;
  #isMerging = false;
  /** Written since the last merge began, if one was seen to. */
  #bytes: number | undefined;
  /** Written from one merge to the next, when that was last seen from end to end. */
  #cycleBytes: number | undefined;
  #earlyAt = Infinity;
  #earlyMerge: Promise<void> | undefined;
  #stopped = false;

  constructor(options: MergeCycleOptions) {
    this.#options = options;
  }

  /** 0 when the last merge began, about 1 when the next one will, more while that is late. Undefined until a whole cycle was seen. */
  position(): number | undefined {
    return this.#bytes === undefined || this.#cycleBytes === undefined ? undefined : this.#bytes / this.#cycleBytes;
  }

  /** Calls `listener` whenever a merge has begun, in place of the one before. */
  onBegan(listener: () => void): void {
    this.#onBegan = listener;
  }

  /** A batch of so many bytes is handed to the database. */
  wrote(bytes: number): void {
    if (this.#bytes !== undefined) this.#bytes += bytes;
    const before = this.#tables;
    this.#tables = this.#options.database.tablesWaiting();
    const isDue = this.#tables >= tablesToMerge;
    const hasEnded = this.#tables < before;
    // One may have begun and ended since the last look, or the next one have begun with what came meanwhile.
    const hasBegun = isDue ? hasEnded || !this.#isMerging : hasEnded && !this.#isMerging;
    this.#isMerging = isDue || (this.#isMerging && !hasEnded);
    if (hasBegun) this.#begun(true);
    else if ((this.position() ?? 0) >= this.#earlyAt) this.#mergeEarly();
  }

  /** Has the next merge begin at this position already, with the tables that there are by then. The one after it comes a whole cycle later again. */
  mergeEarlyAt(position: number): void {
    this.#earlyAt = position;
  }

  /** Resolves once the database may be closed. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#earlyMerge;
  }

  #begun(isWholeCycle: boolean): void {
    if (isWholeCycle && this.#bytes !== undefined) this.#cycleBytes = this.#bytes;
    this.#bytes = 0;
    this.#earlyAt = Infinity;
    this.#onBegan();
  }

  #mergeEarly(): void {
    if (this.#stopped || this.#earlyMerge !== undefined) return;
    this.#isMerging = true;
    this.#begun(false);
    this.#earlyMerge = this.#options.database.mergeWaiting().then(
      () => {
        this.#earlyMerge = undefined;
        this.#isMerging = false;
        this.#tables = this.#options.database.tablesWaiting();
      },
      (error: unknown) => this.#options.onFailure(error),
    );
  }
}
