/** Measures how long a partition acknowledged no write. */
import type { RecordedWrite } from './load.ts';

export interface Gap {
  readonly ms: number;
  readonly partition: number;
  /** The start, in milliseconds on the load's clock. */
  readonly from: number;
}

export interface Gaps {
  /** The longest gap that began during the fault. */
  readonly during: Gap;
  /** The longest gap that began after the fault. */
  readonly after: Gap;
}

/**
 * Finds the longest gaps of any partition within [from, to], separately for those that began before and after `ends`.
 * Times are milliseconds on the load's clock. A partition that was sent no writes counts as unavailable.
 */
export function longestGaps(
  writes: readonly RecordedWrite[],
  partitions: number,
  { from, ends, to }: { readonly from: number; readonly ends: number; readonly to: number },
): Gaps {
  const last = new Map<number, number>(Array.from({ length: partitions }, (_, index) => [index + 1, from]));
  let during: Gap = { ms: 0, partition: 1, from };
  let after: Gap = { ms: 0, partition: 1, from: ends };
  const seen = (partition: number, at: number): void => {
    const since = last.get(partition) ?? from;
    const gap = { ms: at - since, partition, from: since };
    if (since < ends) during = longer(during, gap);
    else after = longer(after, gap);
    last.set(partition, at);
  };
  // The load records writes in the order in which they ended.
  for (let at = firstEndedAfter(writes, from); at < writes.length; at += 1) {
    const write = writes[at];
    if (write === undefined || write.endedAt > to) break;
    if (write.outcome === 'acknowledged') seen(write.partition, write.endedAt);
  }
  for (const partition of [...last.keys()]) seen(partition, to);
  return { during, after };
}

function longer(one: Gap, other: Gap): Gap {
  return other.ms > one.ms ? other : one;
}

function firstEndedAfter(writes: readonly RecordedWrite[], time: number): number {
  let [low, high] = [0, writes.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((writes[middle]?.endedAt ?? Infinity) > time) high = middle;
    else low = middle + 1;
  }
  return low;
}
