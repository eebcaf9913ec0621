/**
 * The keys of the ranges that clients list, in order. With it a short listing needs no iterator, no round trip to a
 * worker thread and no block verification, and a partition with no key in the range reads nothing at all.
 *
 * The index is a set of disjoint spans of the key space, each with all keys that it contains. Only listings load spans,
 * so the index costs nothing on followers, and little for writes outside the listed ranges.
 *
 * A short listing loads a span with a scan of its own, which reads ahead. A long page has read enough keys already, so
 * the index adopts those.
 *
 * Safety: a span always equals the applied state. It comes from a verified scan, is amended with every write that the
 * scan may have missed, and is then updated by every write. A state that replaces the group's gets a new index.
 */
import { lowest } from '../binary-search.ts';
import type { NameBounds } from './overlay.ts';

export interface NameRange extends NameBounds {
  readonly reverse: boolean;
}

/** Sorts after every overlay key, whose characters are bytes. */
export const afterAllNames = '\u0100';

/** Yields the stored keys of a range in the direction of reading: all, or at least `loadKeysMax`. */
export type StoredNames = (range: NameRange) => AsyncIterable<readonly StoredName[]>;
export type StoredName = readonly [name: string, recordBytes: number];

/** What the index knows about the start of a range. */
export type FirstKey =
  | { readonly type: 'key'; readonly name: string }
  | { readonly type: 'none' }
  /** The range has no key before `gap`, which no span covers. */
  | { readonly type: 'unknown'; readonly gap: NameRange };

/** `names` includes every key that was within the bounds at the start of a scan. */
export interface ScannedNames extends NameBounds {
  readonly names: readonly string[];
}

/** Whether each key exists now that a scan may show out of date. */
type ExistenceChanges = Map<string, boolean>;

interface IndexedSpan {
  readonly from: string;
  readonly to: string;
  /** Ascending. */
  readonly names: string[];
  bytes: number;
}

/** A load ends at either limit, so it takes about as long as three short listings. */
export const loadKeysMax = 256;
const loadBytesMax = 256 * 1024;
/** A span that writes have grown beyond this is dropped. That keeps inserts cheap, and ends them if listings have. */
const spanKeysMax = 2 * loadKeysMax;
/** The heap taken by a span without its keys and bounds, and by a key without its characters. */
const spanHeapBytes = 192;
const nameHeapBytes = 32;
/** Once the budget is used up, a load evicts a span that may be as useful, so loads become rare. */
const missesPerLoad = { withRoom: 2, whenFull: 64 } as const;
/** Only a region that was missed shortly before is loaded. Listings all over a large store would gain nothing. */
const missedRegionsMax = 64;

const none: FirstKey = { type: 'none' };

/** One group's index. */
export class KeyIndex {
  readonly #budget: KeyIndexBudget;
  /** Disjoint and ascending. */
  readonly #spans: IndexedSpan[] = [];
  /** One for each scan in flight whose keys may enter the index. */
  readonly #scans: ExistenceChanges[] = [];
  #isLoading = false;
  /** Oldest first. */
  readonly #missedRegions: string[] = [];
  #misses = 0;
  #closed = false;

  constructor(budget: KeyIndexBudget) {
    this.#budget = budget;
  }

  /** `range` must not be empty. */
  first({ from, to, reverse }: NameRange): FirstKey {
    const spans = this.#spans;
    if (reverse) {
      let end = to;
      for (let at = lowest(0, spans.length, (one) => (spans[one] as IndexedSpan).from >= to) - 1; end > from; at -= 1) {
        const span = spans[at];
        if (span === undefined || span.to < end) return unknown(span?.to ?? '', end, reverse);
        const name = span.names[positionOf(span.names, end) - 1];
        if (name !== undefined) return name >= from ? { type: 'key', name } : none;
        end = span.from;
      }
      return none;
    }
    for (let [start, at] = [from, this.#firstEndingAfter(from)]; start < to; at += 1) {
      const span = spans[at];
      if (span === undefined || span.from > start) return unknown(start, span?.from ?? afterAllNames, reverse);
      const name = span.names[positionOf(span.names, start)];
      if (name !== undefined) return name < to ? { type: 'key', name } : none;
      start = span.to;
    }
    return none;
  }

  /** At most `limit` keys of the range from `name` on, which `first` has just returned. They end with its span. */
  runFrom(name: string, { from, to, reverse }: NameRange, limit: number): string[] {
    const { names } = this.#spans[this.#firstEndingAfter(name)] as IndexedSpan;
    const at = positionOf(names, name);
    if (reverse) return names.slice(Math.max(positionOf(names, from), at + 1 - limit), at + 1).reverse();
    return names.slice(at, Math.min(positionOf(names, to), at + limit));
  }

  /** Call for every put and delete. */
  write(name: string, exists: boolean): void {
    for (const changes of this.#scans) changes.set(name, exists);
    const span = this.#spans[this.#firstEndingAfter(name)];
    if (span === undefined || span.from > name) return;
    const at = positionOf(span.names, name);
    if ((span.names[at] === name) === exists) return;
    if (exists) span.names.splice(at, 0, name);
    else span.names.splice(at, 1);
    if (span.names.length > spanKeysMax) this.#budget.evict(span);
    else this.#budget.resize(span, exists ? bytesOf(name) : -bytesOf(name));
  }

  /** Counts a read that met a gap, and returns whether to call `load` in this turn. Nearby keys share a `region`. */
  missed(region: string): boolean {
    if (this.#isLoading || this.#budget.bytesMax === 0) return false;
    this.#misses += 1;
    const missesMin = this.#budget.isFull ? missesPerLoad.whenFull : missesPerLoad.withRoom;
    if (this.#missedRegions.includes(region)) return this.#misses >= missesMin;
    if (this.#missedRegions.push(region) > missedRegionsMax) this.#missedRegions.shift();
    return false;
  }

  /** Covers the start of a gap. `staged` says whether each key that is not durable yet exists. */
  async load(gap: NameRange, staged: ExistenceChanges, stored: StoredNames): Promise<void> {
    this.#misses = 0;
    this.#isLoading = true;
    try {
      await this.adopt(readStart(gap, stored, this.#budget.spanBytesMax), staged);
    } finally {
      this.#isLoading = false;
    }
  }

  /**
   * Whether a long page may be adopted although it is the first listing of its region. A single long scan thus leaves
   * half of the index to other listings.
   */
  get isHalfEmpty(): boolean {
    return this.#budget.bytes < this.#budget.bytesMax / 2;
  }

  /**
   * Adds the keys that a scan finds, if any. Safety: call it in the turn in which the scan starts, so that it sees every
   * later write. `changes` holds the earlier ones that the scan does not show.
   */
  async adopt(scan: Promise<ScannedNames | undefined>, changes: ExistenceChanges = new Map()): Promise<void> {
    this.#scans.push(changes);
    try {
      const scanned = await scan;
      if (scanned !== undefined && !this.#closed) this.#cover(amended(scanned, changes));
    } finally {
      this.#scans.splice(this.#scans.indexOf(changes), 1);
    }
  }

  /** Returns the memory to the budget. */
  close(): void {
    this.#closed = true;
    for (const span of this.#spans.toReversed()) this.#budget.evict(span);
  }

  /** Adds spans where there are none. `names` is ascending. */
  #cover({ from, to, names }: ScannedNames): void {
    // One scan must not evict most other spans.
    if (names.reduce((sum, name) => sum + bytesOf(name), 0) > this.#budget.bytesMax / 4) return;
    for (let start = from; start < to;) {
      const next = this.#spans[this.#firstEndingAfter(start)];
      if (next !== undefined && next.from <= start) {
        start = next.to;
        continue;
      }
      const gapEnd = next !== undefined && next.from < to ? next.from : to;
      const at = positionOf(names, start);
      const count = Math.min(loadKeysMax, positionOf(names, gapEnd) - at);
      const after = names[at + count];
      const end = after !== undefined && after < gapEnd ? after : gapEnd;
      this.#add({ from: start, to: end, names: names.slice(at, at + count), bytes: 0 });
      start = end;
    }
  }

  #add(span: IndexedSpan): void {
    const { from, to, names } = span;
    this.#spans.splice(this.#firstEndingAfter(from), 0, span);
    this.#budget.add(span, () => this.#spans.splice(this.#firstEndingAfter(from), 1));
    const bytes = names.reduce((sum, name) => sum + bytesOf(name), spanHeapBytes + from.length + to.length);
    this.#budget.resize(span, bytes);
  }

  #firstEndingAfter(name: string): number {
    return lowest(0, this.#spans.length, (at) => (this.#spans[at] as IndexedSpan).to > name);
  }
}

interface Budgeted {
  bytes: number;
}

/** The memory that the indexes of all groups share. The span that was loaded first is evicted first. */
export class KeyIndexBudget {
  /** 0 disables the indexes. */
  readonly bytesMax: number;
  /** Where a load ends, so that one span cannot evict most others. */
  readonly spanBytesMax: number;
  /** Each span, and the function that removes it from its index. */
  readonly #spans = new Map<Budgeted, () => void>();
  #bytes = 0;

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
    this.spanBytesMax = bytesMax / 16;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get isFull(): boolean {
    return this.#bytes > this.bytesMax - 2 * this.spanBytesMax;
  }

  add(span: Budgeted, remove: () => void): void {
    this.#spans.set(span, remove);
  }

  resize(span: Budgeted, byBytes: number): void {
    span.bytes += byBytes;
    this.#bytes += byBytes;
    if (this.#bytes <= this.bytesMax) return;
    for (const oldest of this.#spans.keys()) {
      this.evict(oldest);
      if (this.#bytes <= this.bytesMax) break;
    }
  }

  evict(span: Budgeted): void {
    this.#spans.get(span)?.();
    this.#spans.delete(span);
    this.#bytes -= span.bytes;
  }
}

/** The stored keys at the start of a gap, and the part of the gap that they cover. */
async function readStart(gap: NameRange, stored: StoredNames, heapBytesMax: number): Promise<ScannedNames> {
  const names: string[] = [];
  let [readBytes, heapBytes] = [0, 0];
  for await (const chunk of stored(gap)) {
    for (const [name, recordBytes] of chunk) {
      names.push(name);
      readBytes += recordBytes;
      heapBytes += bytesOf(name);
      if (names.length < loadKeysMax && readBytes < loadBytesMax && heapBytes < heapBytesMax) continue;
      return gap.reverse ? { ...gap, from: name, names } : { ...gap, to: `${name}\0`, names };
    }
  }
  return { ...gap, names };
}

/** The keys that exist now, in ascending order. */
function amended({ from, to, names }: ScannedNames, changes: ExistenceChanges): ScannedNames {
  const current = names.filter((name) => !changes.has(name));
  for (const [name, exists] of changes) if (exists && name >= from && name < to) current.push(name);
  return { from, to, names: current.sort() };
}

function unknown(from: string, to: string, reverse: boolean): FirstKey {
  return { type: 'unknown', gap: { from, to, reverse } };
}

/** The position of `name` in `names`, or its insertion point. */
function positionOf(names: readonly string[], name: string): number {
  return lowest(0, names.length, (at) => (names[at] as string) >= name);
}

function bytesOf(name: string): number {
  return nameHeapBytes + name.length;
}
