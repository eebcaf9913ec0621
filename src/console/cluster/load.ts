/** Compares the partitions' load, and finds the hot ones. */
import type { Partition, PartitionLoad } from '../api/types.ts';

export interface LoadInput {
  readonly partitions: readonly Partition[];
  /** Omits idle partitions. */
  readonly load: ReadonlyMap<number, PartitionLoad>;
  /** The nodes that reported no load. */
  readonly withoutHistory: readonly string[];
}

export interface LoadSpread {
  /** Operations per second by partition id. A partition whose load is unknown is absent. */
  readonly rates: ReadonlyMap<number, number>;
  readonly total: number;
  readonly peak: number;
  /** Partition ids, the busiest first. */
  readonly hot: readonly number[];
}

/** A partition is hot at this multiple of the other partitions' mean. */
const hotFactor = 3;
/** On a nearly idle cluster, a few requests would make a partition hot. */
const hotPerSecondMin = 10;

export function spreadOf({ partitions, load, withoutHistory }: LoadInput): LoadSpread {
  const known = partitions.filter(({ leader }) => leader !== null && !withoutHistory.includes(leader));
  const rates = new Map(
    known.map(({ id }) => {
      const { readsPerSecond = 0, writesPerSecond = 0 } = load.get(id) ?? {};
      return [id, readsPerSecond + writesPerSecond];
    }),
  );
  const total = [...rates.values()].reduce((sum, rate) => sum + rate, 0);
  const isHot = (rate: number): boolean =>
    rates.size > 1 && rate >= hotPerSecondMin && rate >= (hotFactor * (total - rate)) / (rates.size - 1);
  const hot = [...rates].filter(([, rate]) => isHot(rate)).toSorted(([, one], [, other]) => other - one);
  return { rates, total, peak: Math.max(0, ...rates.values()), hot: hot.map(([id]) => id) };
}
