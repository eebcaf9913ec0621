/**
 * The number of a group's keys, in spans that tile the key space. A span holds no keys, and so takes less than a byte
 * per key. Every write updates its span. Dividing one takes a read of its keys, which `key-counts.ts` does.
 *
 * Safety: an exact span always equals the applied state. It starts from an empty state or from a list of the current
 * keys, and then sees every write. A state that replaces the group's gets new spans.
 */
import type { RecordHeader } from '../../core/kv/types.ts';
import { lowest } from '../binary-search.ts';
import { afterAllNames } from './key-index.ts';
import type { NameBounds } from './overlay.ts';

export interface CountedSpan extends NameBounds {
  /** If not, `keys` and `valueUnits` are upper bounds. They are infinite for a part that has never been read. */
  readonly isExact: boolean;
  keys: number;
  /** The whole multiples of `valueUnitBytes` in each value. A read of keys alone still passes their table blocks. */
  valueUnits: number;
  /** No key expires before this log time. A write can only lower it. */
  expiresAtMin: number;
}

export interface NamedHeader {
  readonly name: string;
  readonly header: RecordHeader;
}

/** Passing this many bytes takes about as long as reading one key. */
const valueUnitBytes = 4096;
/** A span's weight is its keys and its value units. This bounds what a count reads at each of its ends. */
const newWeight = 256;
export const spanWeightMax = 2 * newWeight;
/** Deletes leave small spans. Joining them visits all spans, so it waits for this many deletes per span. */
const deletesPerSpan = 64;
const deletesPerJoinMin = 4096;

export class CountedSpans {
  /** Ascending. Each ends where the next one starts. */
  #spans: CountedSpan[];
  #deletes = 0;

  constructor(isEmpty: boolean) {
    const all = emptySpan({ from: '', to: afterAllNames });
    this.#spans = [isEmpty ? all : { ...all, isExact: false, keys: Infinity, valueUnits: Infinity }];
  }

  get all(): readonly CountedSpan[] {
    return this.#spans;
  }

  /** The position of the span that contains the name. */
  positionOf(name: string): number {
    return lowest(0, this.#spans.length, (at) => (this.#spans[at] as CountedSpan).to > name);
  }

  spanOf(name: string): CountedSpan {
    return this.#spans[this.positionOf(name)] as CountedSpan;
  }

  /** Call for every put and delete. Returns whether the key's span should be divided. */
  write(name: string, before: RecordHeader | undefined, after: RecordHeader | undefined): boolean {
    const keys = Number(after !== undefined) - Number(before !== undefined);
    const valueUnits = unitsOf(after) - unitsOf(before);
    if (keys === 0 && valueUnits === 0 && expiryOf(after) >= expiryOf(before)) return false;
    const span = this.spanOf(name);
    span.keys += keys;
    span.valueUnits += valueUnits;
    span.expiresAtMin = Math.min(span.expiresAtMin, expiryOf(after));
    if (keys >= 0) return needsDividing(span);
    this.#deletes += 1;
    if (this.#deletes >= Math.max(deletesPerJoinMin, deletesPerSpan * this.#spans.length)) this.joinSmall();
    return false;
  }

  /** Makes new spans of `keys`, which are all current keys within the bounds, in order. */
  replace({ from, to }: NameBounds, keys: readonly NamedHeader[]): void {
    const firstAt = this.positionOf(from);
    const lastAt = lowest(firstAt, this.#spans.length, (at) => (this.#spans[at] as CountedSpan).to >= to);
    const first = this.#spans[firstAt] as CountedSpan;
    const last = this.#spans[lastAt] as CountedSpan;
    const left = first.from < from ? [{ ...without(first, keys), to: from }] : [];
    const right = last.to > to ? [{ ...without(last, keys), from: to }] : [];
    // The other keys of a span that is cut twice may lie on either side.
    const isCutTwice = first === last && left.length > 0 && right.length > 0;
    const rest = (span: CountedSpan): CountedSpan => (isCutTwice ? { ...span, isExact: false } : span);
    const spans = [...left.map(rest), ...spansOf({ from, to }, keys), ...right.map(rest)];
    this.#spans.splice(firstAt, lastAt + 1 - firstAt, ...spans);
    // A bound that moves with time, like the due time of a queue, would leave an empty span after every count.
    const pair = this.#spans.slice(Math.max(0, firstAt - 1), firstAt + 1);
    if (firstAt > 0 && pair.every(isEmptySpan)) this.#spans.splice(firstAt - 1, 2, pair.reduce(sumOf));
  }

  /** Joins neighbours that together are no larger than a new span, and absorbs small ones into unread parts. */
  joinSmall(): void {
    this.#deletes = 0;
    const joined: CountedSpan[] = [];
    for (const span of this.#spans) {
      const previous = joined.at(-1);
      if (previous !== undefined && mayJoin(previous, span)) joined[joined.length - 1] = sumOf(previous, span);
      else joined.push(span);
    }
    this.#spans = joined;
  }

  /** Whether the first `limit` keys of the range are known to have small values, or few large ones. */
  hasSmallValues({ from, to, reverse }: NameBounds & { readonly reverse: boolean }, limit: number): boolean {
    const firstAt = Math.min(this.positionOf(reverse ? to : from), this.#spans.length - 1);
    let keys = 0;
    let valueUnits = 0;
    for (let at = firstAt; keys < limit; at += reverse ? -1 : 1) {
      const span = this.#spans[at];
      if (span === undefined || (reverse ? span.to <= from : span.from >= to)) break;
      // The keys of the first span may all lie outside the range.
      if (at !== firstAt && span.isExact) keys += span.keys;
      valueUnits += span.valueUnits;
    }
    return valueUnits <= 4 * spanWeightMax;
  }
}

export function isEmptySpan({ isExact, keys }: CountedSpan): boolean {
  return isExact && keys === 0;
}

export function weightOf({ keys, valueUnits }: CountedSpan): number {
  return keys + valueUnits;
}

/** A part that has never been read is left to the warming of the header cache, or to a count. */
export function needsDividing(span: CountedSpan): boolean {
  if (!span.isExact) return span.keys < Infinity;
  return span.keys > 1 && weightOf(span) > spanWeightMax;
}

function mayJoin(one: CountedSpan, other: CountedSpan): boolean {
  if (one.isExact) return other.isExact && weightOf(one) + weightOf(other) <= newWeight;
  return !other.isExact || weightOf(other) < newWeight / 2;
}

function sumOf(one: CountedSpan, other: CountedSpan): CountedSpan {
  return {
    from: one.from,
    to: other.to,
    isExact: one.isExact && other.isExact,
    keys: one.keys + other.keys,
    valueUnits: one.valueUnits + other.valueUnits,
    expiresAtMin: Math.min(one.expiresAtMin, other.expiresAtMin),
  };
}

/** Each span but the last ends right after its last key. */
function spansOf({ from, to }: NameBounds, keys: readonly NamedHeader[]): CountedSpan[] {
  const spans: CountedSpan[] = [];
  let span = emptySpan({ from, to });
  let lastName = '';
  for (const { name, header } of keys) {
    if (span.keys > 0 && weightOf(span) + 1 + unitsOf(header) > newWeight) {
      const bound = `${lastName}\0`;
      spans.push({ ...span, to: bound });
      span = emptySpan({ from: bound, to });
    }
    span.keys += 1;
    span.valueUnits += unitsOf(header);
    span.expiresAtMin = Math.min(span.expiresAtMin, expiryOf(header));
    lastName = name;
  }
  return [...spans, span];
}

function without(span: CountedSpan, keys: readonly NamedHeader[]): CountedSpan {
  const own = keys.filter(({ name }) => name >= span.from && name < span.to);
  const valueUnits = own.reduce((left, { header }) => left - unitsOf(header), span.valueUnits);
  return { ...span, keys: span.keys - own.length, valueUnits };
}

function emptySpan({ from, to }: NameBounds): CountedSpan {
  return { from, to, isExact: true, keys: 0, valueUnits: 0, expiresAtMin: Infinity };
}

export function unitsOf(header: RecordHeader | undefined): number {
  return header === undefined ? 0 : Math.floor(header.valueBytes / valueUnitBytes);
}

function expiryOf(header: RecordHeader | undefined): number {
  return header === undefined || header.expiresAt === 0 ? Infinity : header.expiresAt;
}
