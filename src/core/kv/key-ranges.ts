/** A set of keys as a few ranges. It may contain more keys than it was made of, but never fewer. */
import { prefixEnd } from '../../base/bytes.ts';
import { overlap, type KeyBounds } from './key-bounds.ts';

export const rangesMax = 64;
const boundBytesMax = 128;

export class KeyRanges {
  static readonly none = new KeyRanges([]);
  static readonly all = new KeyRanges([{ from: new Uint8Array(0), to: undefined }]);

  /** Ascending, with a gap between any two. */
  readonly bounds: readonly KeyBounds[];

  constructor(wanted: Iterable<KeyBounds>) {
    this.bounds = widened(disjoint(Array.from(wanted, shortened)));
  }

  /** Undefined if malformed. */
  static decode(encoded: unknown): KeyRanges | undefined {
    if (!Array.isArray(encoded) || !encoded.every((bound) => bound instanceof Uint8Array)) return undefined;
    const bounds: KeyBounds[] = [];
    for (const [at, bound] of encoded.entries()) {
      const next = encoded[at + 1];
      if (next !== undefined && !isBelow(bound, next)) return undefined;
      if (at % 2 === 0) bounds.push({ from: bound, to: next });
    }
    return new KeyRanges(bounds);
  }

  /** Starts and ends in turn. The last end is omitted if there is none. */
  encode(): Uint8Array[] {
    return this.bounds.flatMap(({ from, to }) => (to === undefined ? [from] : [from, to]));
  }

  with(more: readonly KeyBounds[]): KeyRanges {
    return more.every((keys) => this.covers(keys)) ? this : new KeyRanges([...this.bounds, ...more]);
  }

  has(key: Uint8Array): boolean {
    return this.#rangeOf(key) !== undefined;
  }

  hasAny(changes: readonly { readonly key: Uint8Array }[]): boolean {
    for (const { key } of changes) if (this.has(key)) return true;
    return false;
  }

  covers({ from, to }: KeyBounds): boolean {
    const range = this.#rangeOf(from);
    return range !== undefined && !isBelow(range.to, to);
  }

  overlaps(keys: KeyBounds): boolean {
    return this.bounds.some((range) => overlap(range, keys));
  }

  #rangeOf(key: Uint8Array): KeyBounds | undefined {
    let low = 0;
    let high = this.bounds.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const range = this.bounds[middle] as KeyBounds;
      if (isBelow(key, range.from)) high = middle;
      else if (isBelow(key, range.to)) return range;
      else low = middle + 1;
    }
    return undefined;
  }
}

function shortened({ from, to }: KeyBounds): KeyBounds {
  return {
    from: from.length > boundBytesMax ? from.subarray(0, boundBytesMax) : from,
    to: to !== undefined && to.length > boundBytesMax ? prefixEnd(to.subarray(0, boundBytesMax)) : to,
  };
}

function disjoint(ranges: readonly KeyBounds[]): KeyBounds[] {
  const merged: KeyBounds[] = [];
  for (const range of ranges.toSorted((one, other) => compare(one.from, other.from))) {
    const last = merged.at(-1);
    if (last === undefined || isBelow(last.to, range.from)) merged.push(range);
    else if (isBelow(last.to, range.to)) merged[merged.length - 1] = { from: last.from, to: range.to };
  }
  return merged;
}

/** Closes the gaps between the neighbors with the longest common prefix, so that unrelated prefixes stay outside. */
function widened(ranges: KeyBounds[]): KeyBounds[] {
  if (ranges.length <= rangesMax) return ranges;
  const rangeAt = (at: number): KeyBounds => ranges[at] as KeyBounds;
  const starts = ranges
    .map(({ from }, at) => ({ at, shared: at === 0 ? -1 : sharedLength(rangeAt(at - 1).from, from) }))
    .sort((one, other) => one.shared - other.shared)
    .slice(0, rangesMax)
    .map(({ at }) => at)
    .sort((one, other) => one - other);
  return starts.map((at, n) => ({ from: rangeAt(at).from, to: rangeAt((starts[n + 1] ?? ranges.length) - 1).to }));
}

/** Undefined is above every key. */
function isBelow(one: Uint8Array | undefined, other: Uint8Array | undefined): boolean {
  return one !== undefined && (other === undefined || compare(one, other) < 0);
}

/** Runs for every written key. Most differ within a few bytes, where a call of `Buffer.compare` would cost more. */
function compare(one: Uint8Array, other: Uint8Array): number {
  const at = sharedLength(one, other);
  return at < one.length && at < other.length ? (one[at] as number) - (other[at] as number) : one.length - other.length;
}

function sharedLength(one: Uint8Array, other: Uint8Array): number {
  const lengthMax = Math.min(one.length, other.length);
  let length = 0;
  while (length < lengthMax && one[length] === other[length]) length += 1;
  return length;
}
