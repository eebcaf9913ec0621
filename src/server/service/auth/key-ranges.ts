/** The keys that a set of prefixes covers. */
import { overlap } from '../../../core/kv/key-bounds.ts';
import type { AccessBounds } from '../access.ts';
import { prefixBounds } from '../scan/merge.ts';

export class GrantedRanges {
  /** Sorted, and neither overlapping nor adjacent. So a covered range lies within a single one of them. */
  readonly #ranges: AccessBounds[] = [];

  constructor(prefixes: readonly Uint8Array[]) {
    for (const range of prefixes.toSorted(compare).map(prefixBounds)) {
      const last = this.#ranges.at(-1);
      if (last === undefined || (last.to !== undefined && compare(last.to, range.from) < 0)) this.#ranges.push(range);
      else if (!endsWithin(range, last)) this.#ranges[this.#ranges.length - 1] = { from: last.from, to: range.to };
    }
  }

  covers(keys: Uint8Array | AccessBounds): boolean {
    if (keys instanceof Uint8Array) {
      const range = this.#lastStartingBy(keys);
      return range !== undefined && (range.to === undefined || compare(keys, range.to) < 0);
    }
    // Safety: both ends count. A range that only starts within a grant would run on into a neighbour's keys.
    const range = this.#lastStartingBy(keys.from);
    return range !== undefined && endsWithin(keys, range);
  }

  overlaps(keys: AccessBounds): boolean {
    return this.#ranges.some((range) => overlap(range, keys));
  }

  #lastStartingBy(key: Uint8Array): AccessBounds | undefined {
    let [low, high] = [0, this.#ranges.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (compare((this.#ranges[middle] as AccessBounds).from, key) <= 0) low = middle + 1;
      else high = middle;
    }
    return low === 0 ? undefined : this.#ranges[low - 1];
  }
}

function endsWithin(inner: AccessBounds, outer: AccessBounds): boolean {
  return outer.to === undefined || (inner.to !== undefined && compare(inner.to, outer.to) <= 0);
}

/** Prefixes are short, so this is faster than the native call of `Buffer.compare`. */
function compare(one: Uint8Array, other: Uint8Array): number {
  const length = Math.min(one.length, other.length);
  for (let at = 0; at < length; at += 1) {
    if (one[at] !== other[at]) return (one[at] as number) - (other[at] as number);
  }
  return one.length - other.length;
}
