/** A model of LevelDB's level 0: full memtables become tables, four are compacted, and later ones wait. */
export class LevelModel {
  earlyMerges = 0;
  readonly #memtableBytes: number;
  readonly #mergeBatches: number;
  #bytes = 0;
  #waiting = 0;
  /** The tables being compacted, and the batches left until that ends. */
  #merging = { tables: 0, batches: 0 };

  /** `mergeBatches`: the batches written during a compaction. With 0, it ends before the next poll. */
  constructor(options: { readonly memtableBytes: number; readonly mergeBatches: number }) {
    this.#memtableBytes = options.memtableBytes;
    this.#mergeBatches = options.mergeBatches;
  }

  level0Tables(): number {
    return this.#waiting + this.#merging.tables;
  }

  write(bytes: number): void {
    this.#bytes += bytes;
    if (this.#bytes >= this.#memtableBytes) {
      this.#bytes = 0;
      this.#waiting += 1;
    }
    this.#merging.batches -= 1;
    if (this.#merging.batches <= 0) this.#merging.tables = 0;
    if (this.#merging.tables > 0 || this.#waiting < 4) return;
    if (this.#mergeBatches > 0) this.#merging = { tables: this.#waiting, batches: this.#mergeBatches };
    this.#waiting = 0;
  }

  compactLevel0(): Promise<void> {
    this.earlyMerges += 1;
    this.#bytes = 0;
    this.#waiting = 0;
    return Promise.resolve();
  }
}
