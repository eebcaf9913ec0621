/**
 * A write's revision is the Raft index of its entry, plus an offset for the partition's generation. A partition that
 * was split off also adds its `revisionBase` (`range-record.ts`) to the index.
 *
 * A forced recovery loses the end of the log, and those indexes are used again. Revisions must never repeat, because
 * conditions can name a revision alone and clients treat a higher one as later. Each generation therefore has its own
 * range, above the previous one. 2^44 entries take five years at 100,000 a second, and 2^53 allows 512 generations.
 */
const revisionsPerGeneration = 2 ** 44;

/** A partition's `generation` is 1 at bootstrap. */
export function revisionOf(generation: number, index: number): number {
  return (generation - 1) * revisionsPerGeneration + index;
}

/** Identifies the write that stored a value, and appears in HTTP as the ETag. Unique within a partition. */
export interface Version {
  readonly generation: number;
  readonly revision: number;
}
