/**
 * The Raft log. The newest entries are cached in memory, and older ones are read through the LogReader.
 *
 * The cache always holds the entries that are not durable, which exist nowhere else, and those about to be applied,
 * unless applying is paused. Older entries stay for slightly lagging followers until `cacheBytesMax` is exceeded.
 */
import { assert } from '../../base/assert.ts';
import { appended, emptyList } from '../../base/lists.ts';
import type { Entry, LogIndex, LogReader, SnapshotPoint, Term } from './types.ts';

/** Approximate memory per entry besides its body, so that many small entries cannot exceed the cache limit. */
const entryOverheadBytes = 128;

export class RaftLog {
  readonly #stored: LogReader;
  readonly #cacheBytesMax: number;
  /** Consecutive entries from `#cacheFirst` through `#lastIndex`. */
  #cache: Entry[] = emptyList();
  #cacheFirst: LogIndex;
  /** The term of the entry before `#cacheFirst`. AppendEntries needs it as `prevLogTerm` even after an eviction. */
  #termBeforeCache: Term;
  #cacheBytes = 0;
  /** The stored log starts here too, once the compaction has been persisted. */
  #firstIndex: LogIndex;
  /** The term of the entry before `#firstIndex`, or 0 if the log was never compacted. */
  #termBefore: Term;
  #lastIndex: LogIndex;
  #lastTerm: Term;
  /** Entries from here on have `#lastTerm`, and earlier ones may. Most term lookups therefore read no entry. */
  #lastTermFrom = 0 as LogIndex;

  /** All of `stored` must be durable. `cacheBytesMax` may be 0. */
  constructor(stored: LogReader, cacheBytesMax: number) {
    this.#stored = stored;
    this.#cacheBytesMax = cacheBytesMax;
    this.#firstIndex = stored.firstIndex();
    this.#termBefore = this.#storedTerm((this.#firstIndex - 1) as LogIndex);
    this.#lastIndex = Math.max(stored.lastIndex(), this.#firstIndex - 1) as LogIndex;
    this.#cacheFirst = (this.#lastIndex + 1) as LogIndex;
    this.#lastTerm = this.#storedTerm(this.#lastIndex);
    this.#lastTermFrom = this.#lastIndex;
    this.#termBeforeCache = this.#lastTerm;
  }

  get firstIndex(): LogIndex {
    return this.#firstIndex;
  }

  get lastIndex(): LogIndex {
    return this.#lastIndex;
  }

  get lastTerm(): Term {
    return this.#lastTerm;
  }

  /** The term at `index`, `firstIndex - 1` included (0 at index 0); undefined outside. */
  term(index: LogIndex): Term | undefined {
    if (index > this.#lastIndex || index < this.#firstIndex - 1) return undefined;
    return index >= this.#lastTermFrom ? this.#lastTerm : this.#earlierTerm(index);
  }

  #earlierTerm(index: LogIndex): Term {
    if (index === this.#cacheFirst - 1) return this.#termBeforeCache;
    if (index === this.#firstIndex - 1) return this.#termBefore;
    if (index >= this.#cacheFirst) return this.#cached(index).term;
    return this.#storedTerm(index);
  }

  append(entry: Entry): void {
    assert(entry.index === this.#lastIndex + 1, 'entries are appended without a gap');
    assert(entry.term >= this.#lastTerm, 'terms never decrease along a log');
    this.#cache = appended(this.#cache, entry);
    this.#cacheBytes += entry.body.length + entryOverheadBytes;
    this.#lastIndex = entry.index;
    if (entry.term > this.#lastTerm) this.#lastTermFrom = entry.index;
    this.#lastTerm = entry.term;
  }

  /** Removes the entries from `index` on. The caller has checked that none is committed. */
  truncateFrom(index: LogIndex): void {
    assert(index >= this.#firstIndex && index <= this.#lastIndex, () => `no entry ${index} to truncate from`);
    const lastTerm = this.term((index - 1) as LogIndex);
    assert(lastTerm !== undefined, 'the entry before a truncation has a term');
    this.#cacheBytes -= bytesOf(this.#cache.splice(Math.max(0, index - this.#cacheFirst)));
    if (index < this.#cacheFirst) {
      this.#cacheFirst = index;
      this.#termBeforeCache = lastTerm;
    }
    this.#lastIndex = (index - 1) as LogIndex;
    this.#lastTerm = lastTerm;
    this.#lastTermFrom = this.#lastIndex;
  }

  /**
   * Returns consecutive entries from `from` to at most `to`, inclusive: at least one, and otherwise at most `bytesMax`
   * bytes of bodies. The result may end early, where the cache begins.
   */
  entries(from: LogIndex, to: LogIndex, bytesMax: number): readonly Entry[] {
    assert(from >= this.#firstIndex && from <= to && to <= this.#lastIndex, () => `no entries ${from}..${to}`);
    if (from < this.#cacheFirst) {
      const entries = this.#stored.entries(from, Math.min(to, this.#cacheFirst - 1) as LogIndex, bytesMax);
      assert(entries[0]?.index === from, () => `stored log has no entry ${from}`);
      return entries;
    }
    // The common case with many groups. An array literal is much cheaper than a slice.
    if (from === to) return [this.#cached(from)];
    const start = from - this.#cacheFirst;
    const endMax = to - this.#cacheFirst + 1;
    let end = start + 1;
    let bytes = this.#cached(from).body.length;
    while (end < endMax) {
      bytes += (this.#cache[end] as Entry).body.length;
      if (bytes > bytesMax) break;
      end++;
    }
    return this.#cache.slice(start, end);
  }

  /** Removes the entries up to and including `through`, and keeps its term. At least one entry remains. */
  compact(through: LogIndex): void {
    assert(through >= this.#firstIndex && through < this.#lastIndex, () => `can't compact the log through ${through}`);
    const term = this.term(through);
    assert(term !== undefined, 'the last compacted entry has a term');
    this.#firstIndex = (through + 1) as LogIndex;
    this.#termBefore = term;
    const count = this.#firstIndex - this.#cacheFirst;
    if (count <= 0) return;
    this.#dropOldest(count);
    this.#termBeforeCache = term;
  }

  /** Replaces the whole log with a snapshot that ends at the given point. */
  reset({ index, term }: SnapshotPoint): void {
    this.#firstIndex = (index + 1) as LogIndex;
    this.#termBefore = term;
    this.#cache = emptyList();
    this.#cacheBytes = 0;
    this.#cacheFirst = this.#firstIndex;
    this.#termBeforeCache = term;
    this.#lastIndex = index;
    this.#lastTerm = term;
    this.#lastTermFrom = index;
  }

  /** Body bytes of the entries `from`..`to`, inclusive, which must all be cached. Linear in their number. */
  bodyBytes(from: LogIndex, to: LogIndex): number {
    let bytes = 0;
    for (let index = from; index <= to; index++) bytes += this.#cached(index).body.length;
    return bytes;
  }

  /**
   * If the cache is over its limit, evicts all entries up to `to`, which must be durable and not about to be applied.
   * With many groups each cache holds only a few entries, so sizing the old ones and moving the rest would cost more
   * than a partial eviction saves.
   */
  evict(to: LogIndex): void {
    if (this.#cacheBytes <= this.#cacheBytesMax || to < this.#cacheFirst) return;
    const term = this.term(to);
    assert(term !== undefined, 'evicted entries are in the log');
    this.#termBeforeCache = term;
    this.#dropOldest(to - this.#cacheFirst + 1);
  }

  /** If few entries remain, recounts those, because unlike the dropped ones they were accessed recently. */
  #dropOldest(count: number): void {
    const left = this.#cache.length - count;
    if (left <= count) {
      this.#cache = left === 0 ? emptyList() : left === 1 ? [this.#cached(this.#lastIndex)] : this.#cache.slice(count);
      this.#cacheBytes = bytesOf(this.#cache);
    } else {
      this.#cacheBytes -= bytesOf(this.#cache.splice(0, count));
    }
    this.#cacheFirst = (this.#cacheFirst + count) as LogIndex;
  }

  /** The election restriction (paper 5.4.1): true if a log that ends at `last` is at least as up to date as ours. */
  isUpToDate(last: { readonly index: LogIndex; readonly term: Term }): boolean {
    return last.term > this.#lastTerm || (last.term === this.#lastTerm && last.index >= this.#lastIndex);
  }

  /**
   * Fast log backtracking (paper 5.3, as in etcd's findConflictByTerm): the highest index in [floor, at] whose term is
   * at most `term`, or `floor` if there is none. If the other log has `term` at `at`, the two can match only at or
   * below this index. Terms never decrease along a log, so a binary search finds it.
   */
  lastIndexUpToTerm(at: LogIndex, term: Term, floor: LogIndex): LogIndex {
    let low = floor;
    let high = Math.min(at, this.#lastIndex) as LogIndex;
    while (low < high) {
      const middle = Math.ceil((low + high) / 2) as LogIndex;
      const found = this.term(middle);
      assert(found !== undefined, () => `no term at ${middle}`);
      if (found <= term) low = middle;
      else high = (middle - 1) as LogIndex;
    }
    return low;
  }

  #cached(index: LogIndex): Entry {
    const entry = this.#cache[index - this.#cacheFirst];
    assert(entry !== undefined, 'the entry is in memory');
    return entry;
  }

  #storedTerm(index: LogIndex): Term {
    if (index === 0) return 0 as Term;
    const term = this.#stored.term(index);
    assert(term !== undefined, () => `stored log has no term at ${index}`);
    return term;
  }
}

function bytesOf(entries: readonly Entry[]): number {
  let bytes = 0;
  for (const { body } of entries) bytes += body.length + entryOverheadBytes;
  return bytes;
}
