/**
 * The number of keys in the ranges that clients count, so that a repeated count reads only what it must.
 *
 * The counts are disjoint spans of the key space. Unlike a span of the key index, one holds no keys, and so takes less
 * than a byte per key. A count adds up the spans that lie within its range and have no expired key. It reads the parts
 * between them, and what it has read becomes new spans.
 *
 * Safety: a span always equals the applied state. It is made from a page that shows one moment, amended with every
 * write since that moment, and then updated by every write. A state that replaces the group's gets new counts.
 */
import type { RecordHeader } from '../../core/kv/types.ts';
import type { ValuePage, ValueRange } from '../../core/ports/storage.ts';
import { lowest } from '../binary-search.ts';
import { afterAllNames, type KeyIndexBudget } from './key-index.ts';
import { keyOfOverlay, overlayKey } from './overlay.ts';

/** The keys with from <= key < to, as overlay keys. */
interface Bounds {
  readonly from: string;
  readonly to: string;
}

interface CountedSpan extends Bounds {
  keys: number;
  /** No key expires before this log time. A write can only lower it. */
  expiresAtMin: number;
  bytes: number;
}

/** What a write changes in the span of its key. */
interface CountChange {
  readonly name: string;
  readonly keys: number;
  readonly expiresAt: number;
}

/** A page that is being read, and the writes that it does not show. */
interface PendingPage extends Bounds {
  readonly changes: CountChange[];
}

/** The most that a count reads again for a bound inside a span, or for an expired key. Writes can enlarge a span. */
const spanKeysMax = 256;
/** The heap taken by a span without its bounds. */
const spanHeapBytes = 192;
/** Once the budget is used up, new spans evict others that may be as useful, so only one page in this many is kept. */
const pagesPerKeptWhenFull = 64;

/** One group's counts. */
export class KeyCounts {
  readonly #budget: KeyIndexBudget;
  /** Disjoint and ascending. */
  readonly #spans: CountedSpan[] = [];
  readonly #pending = new Set<PendingPage>();
  #pages = 0;
  #closed = false;

  constructor(budget: KeyIndexBudget) {
    this.#budget = budget;
  }

  /**
   * Counts the start of an ascending range: first its whole spans, as `counted`, and then one page up to the next span.
   * `read` must capture the state before it returns, so that both show the same moment.
   */
  async count(range: ValueRange, read: (part: ValueRange) => Promise<ValuePage>): Promise<ValuePage> {
    const whole = { from: overlayKey(range.from), to: range.to === undefined ? afterAllNames : overlayKey(range.to) };
    const { counted, from } = this.#addUp(whole, range.expiredBy);
    if (from >= whole.to) return { values: [], expired: [], moreAfter: undefined, counted };
    const to = this.#endOfGap({ from, to: whole.to }, range);
    const pending: PendingPage = { from, to, changes: [] };
    this.#pending.add(pending);
    try {
      const page = await read({ ...range, from: keyOfOverlay(from), to: to < whole.to ? keyOfOverlay(to) : range.to });
      this.#maybeKeep(pending, page);
      const moreAfter = page.moreAfter ?? (to < whole.to ? keyOfOverlay(to.slice(0, -1)) : undefined);
      return { ...page, moreAfter, counted };
    } finally {
      this.#pending.delete(pending);
    }
  }

  /** Call for every put and delete. `existed` is asked only for a key that is counted. */
  write(name: string, record: Pick<RecordHeader, 'expiresAt'> | undefined, existed: () => boolean): void {
    let change: CountChange | undefined;
    const changeOf = (): CountChange =>
      (change ??= { name, keys: Number(record !== undefined) - Number(existed()), expiresAt: expiryOf(record) });
    const span = this.#spans[this.#firstEndingAfter(name)];
    if (span !== undefined && contains(span, name)) apply(span, changeOf());
    for (const pending of this.#pending) if (contains(pending, name)) pending.changes.push(changeOf());
  }

  /** Returns the memory to the budget. */
  close(): void {
    this.#closed = true;
    for (const span of this.#spans.toReversed()) this.#budget.evict(span);
  }

  /** The keys in the spans at the start of the range, and where those end. */
  #addUp(range: Bounds, expiredBy: number): { readonly counted: number; readonly from: string } {
    let counted = 0;
    let { from } = range;
    const used: CountedSpan[] = [];
    for (let at = this.#firstEndingAfter(from); ; at += 1) {
      const span = this.#spans[at];
      if (span?.from !== from || !isUsable(span, range, expiredBy)) break;
      counted += span.keys;
      from = span.to;
      used.push(span);
    }
    this.#maybeJoin(used);
    return { counted, from };
  }

  /** Joins a pair of small neighbours. Deletes leave them behind, and so does a bound that moves with time. */
  #maybeJoin(spans: readonly CountedSpan[]): void {
    const at = spans.findIndex((span, one) => span.keys + (spans[one + 1]?.keys ?? Infinity) <= spanKeysMax);
    const first = spans[at];
    const second = spans[at + 1];
    if (first === undefined || second === undefined) return;
    const expiresAtMin = Math.min(first.expiresAtMin, second.expiresAtMin);
    this.#replaceWith({ from: first.from, to: second.to, keys: first.keys + second.keys, expiresAtMin, bytes: 0 });
  }

  /**
   * The start of the next span that is worth another step. A count continues after a key, so it must be a successor.
   * Safety: a short range that fits into one page is still counted in one step, and so at one moment.
   */
  #endOfGap(range: Bounds, { expiredBy, limit }: ValueRange): string {
    for (let at = this.#firstEndingAfter(range.from); ; at += 1) {
      const span = this.#spans[at];
      if (span === undefined || span.from >= range.to) return range.to;
      if (span.from <= range.from || span.keys <= Math.min(limit, spanKeysMax / 2)) continue;
      if (span.from.endsWith('\0') && isUsable(span, range, expiredBy)) return span.from;
    }
  }

  /** A page with expired keys is not kept, because the next count could not use their spans. */
  #maybeKeep(pending: PendingPage, { values, expired, moreAfter }: ValuePage): void {
    this.#pages += 1;
    if (this.#closed || expired.length > 0) return;
    if (this.#budget.isFull && this.#pages % pagesPerKeptWhenFull !== 0) return;
    const end = moreAfter === undefined ? pending.to : nameAfter(moreAfter);
    for (let at = 0, { from } = pending; from < end; at += spanKeysMax) {
      const part = values.slice(at, at + spanKeysMax);
      const last = at + spanKeysMax < values.length ? part.at(-1) : undefined;
      const to = last === undefined ? end : nameAfter(last.key);
      const expiresAtMin = Math.min(...part.map(({ record }) => expiryOf(record)));
      const span = { from, to, keys: part.length, expiresAtMin, bytes: 0 };
      for (const change of pending.changes) if (contains(span, change.name)) apply(span, change);
      this.#replaceWith(span);
      from = to;
    }
  }

  /** Adds a span in place of those that it overlaps. */
  #replaceWith(span: CountedSpan): void {
    const { from, to } = span;
    const spans = this.#spans;
    const at = this.#firstEndingAfter(from);
    for (let old = spans[at]; old !== undefined && old.from < to; old = spans[at]) this.#budget.evict(old);
    spans.splice(at, 0, span);
    this.#budget.add(span, () => spans.splice(this.#firstEndingAfter(from), 1));
    this.#budget.resize(span, spanHeapBytes + from.length + to.length);
  }

  #firstEndingAfter(name: string): number {
    return lowest(0, this.#spans.length, (at) => (this.#spans[at] as CountedSpan).to > name);
  }
}

function isUsable(span: CountedSpan, range: Bounds, expiredBy: number): boolean {
  return span.to <= range.to && span.expiresAtMin > expiredBy;
}

function contains({ from, to }: Bounds, name: string): boolean {
  return from <= name && name < to;
}

function apply(span: CountedSpan, { keys, expiresAt }: CountChange): void {
  span.keys += keys;
  span.expiresAtMin = Math.min(span.expiresAtMin, expiresAt);
}

function expiryOf(record: Pick<RecordHeader, 'expiresAt'> | undefined): number {
  return record === undefined || record.expiresAt === 0 ? Infinity : record.expiresAt;
}

function nameAfter(key: Uint8Array): string {
  return `${overlayKey(key)}\0`;
}
