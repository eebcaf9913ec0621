/**
 * Estimates how a log's bytes are distributed, without reading it. The running total is recorded at coarse marks and
 * interpolated linearly between them. Appending takes constant time, and a query takes a binary search.
 */
import { assert } from '../../base/assert.ts';
import type { Entry, LogIndex, Persist } from '../../core/raft/types.ts';

/** The distance between marks, which is also about the precision of a query. */
const bytesBetweenMarks = 64 * 1024;
const entriesBetweenMarks = 256;

/** The size of an entry's record apart from its body: key, checksums and term. */
export const entryOverheadBytes = 32;

interface LogSizeSample {
  readonly index: number;
  /** The bytes of all entries up to and including `index`, counted from an arbitrary origin. */
  readonly total: number;
}

export class LogSizes {
  /** Ascending and never empty. The first precedes the log's first entry, and none is past its last. */
  #marks: LogSizeSample[];
  /** A copy of the first mark. Every tick of every group reads it, and most need nothing else. */
  #beforeIndex = 0;
  #beforeTotal = 0;
  /** The last entry and the total up to it. They are not a `Mark`, to avoid an allocation per entry. */
  #lastIndex: number;
  #lastTotal: number;
  /** The index or total at which the next mark is set. */
  #nextMarkIndex = 0;
  #nextMarkTotal = 0;
  /** An upper bound on the size of any entry, as counted here. */
  #entryBytesMax = 0;

  /** For a recovered log, only the approximate total size is known. */
  constructor(log: { readonly firstIndex: LogIndex; readonly lastIndex: LogIndex; readonly bytes: number }) {
    const before = { index: log.firstIndex - 1, total: 0 };
    assert(log.lastIndex >= before.index, 'lastIndex >= firstIndex - 1');
    const entries = log.lastIndex - before.index;
    this.#marks = [before];
    this.#cacheFirstMark();
    // The database may report 0 bytes for data that it has not written to a table yet.
    this.#lastIndex = log.lastIndex;
    this.#lastTotal = entries === 0 ? 0 : Math.max(log.bytes, entries * entryOverheadBytes);
    if (entries > 0) this.#entryBytesMax = Math.ceil(this.#lastTotal / entries);
    this.#mark();
  }

  bytes(): number {
    return this.#lastTotal - this.#beforeTotal;
  }

  entries(): number {
    return this.#lastIndex - this.#beforeIndex;
  }

  firstIndex(): LogIndex {
    return (this.#beforeIndex + 1) as LogIndex;
  }

  /** `firstIndex() - 1` if the log is empty. */
  lastIndex(): LogIndex {
    return this.#lastIndex as LogIndex;
  }

  /** The bytes of the entries up to and including `index`. */
  bytesThrough(index: LogIndex): number {
    return this.#totalAt(index) - this.#beforeTotal;
  }

  /** The bytes of the entries after `index`. */
  bytesAfter(index: LogIndex): number {
    return this.#lastTotal - this.#totalAt(index);
  }

  /** Whether `bytesThrough(index) >= bytes`. A full log is checked at every tick, so small entries skip the search. */
  hasBytesThrough(index: LogIndex, bytes: number): boolean {
    return (index - this.#beforeIndex) * this.#entryBytesMax >= bytes && this.bytesThrough(index) >= bytes;
  }

  /** The start of the longest suffix that fits in `bytesMax`. `lastIndex() + 1` if the last entry alone is larger. */
  firstOfNewest(bytesMax: number): LogIndex {
    const excess = this.#lastTotal - bytesMax;
    if (excess <= this.#beforeTotal) return this.firstIndex();
    // The suffix starts between the last mark at or below `excess` and the next one.
    const position = this.#search((mark) => mark.total <= excess);
    const from = this.#marks[position] as LogSizeSample;
    const to = this.#marks[position + 1] ?? this.#end();
    if (to.index === from.index) return (from.index + 1) as LogIndex;
    const bytesPerEntry = (to.total - from.total) / (to.index - from.index);
    const entries = Math.min(Math.ceil((excess - from.total) / bytesPerEntry), to.index - from.index);
    return (from.index + entries + 1) as LogIndex;
  }

  /** Accounts for a log write, in the order in which storage performs its parts. */
  written(persist: Pick<Persist, 'install' | 'truncateFrom' | 'entries' | 'compactThrough'>): void {
    const { install, truncateFrom, entries, compactThrough } = persist;
    if (install !== undefined) this.#reset(install.index);
    if (truncateFrom !== undefined) this.#truncate(truncateFrom);
    for (const entry of entries) this.#append(entry);
    if (compactThrough !== undefined) this.#compact(compactThrough);
  }

  #append({ index, body }: Entry): void {
    assert(index === this.#lastIndex + 1, () => `entry ${index} is accounted for after ${this.#lastIndex}`);
    const bytes = body.length + entryOverheadBytes;
    this.#entryBytesMax = Math.max(this.#entryBytesMax, bytes);
    // A large entry gets a mark on each side, so that its bytes are not attributed to its neighbours.
    if (bytes >= bytesBetweenMarks) this.#mark();
    this.#lastIndex = index;
    this.#lastTotal += bytes;
    if (this.#lastTotal >= this.#nextMarkTotal || index >= this.#nextMarkIndex) this.#mark();
  }

  #truncate(from: LogIndex): void {
    assert(from > this.#beforeIndex, 'compacted entries are never truncated');
    if (from > this.#lastIndex) return;
    this.#lastTotal = this.#totalAt(from - 1);
    this.#lastIndex = from - 1;
    while ((this.#marks[this.#marks.length - 1] as LogSizeSample).index > this.#lastIndex) this.#marks.pop();
    this.#mark();
  }

  #compact(through: LogIndex): void {
    assert(through <= this.#lastIndex, 'compaction stays within the log');
    if (through <= this.#beforeIndex) return;
    const before = { index: through, total: this.#totalAt(through) };
    const position = this.#search((mark) => mark.index <= through);
    this.#marks.splice(0, position + 1, before);
    this.#cacheFirstMark();
  }

  #reset(index: LogIndex): void {
    this.#lastIndex = index;
    this.#lastTotal = 0;
    this.#marks = [this.#end()];
    this.#cacheFirstMark();
    this.#mark();
  }

  /** Sets a mark at the end of the log, unless there is one. */
  #mark(): void {
    if ((this.#marks[this.#marks.length - 1] as LogSizeSample).index < this.#lastIndex) this.#marks.push(this.#end());
    this.#nextMarkIndex = this.#lastIndex + entriesBetweenMarks;
    this.#nextMarkTotal = this.#lastTotal + bytesBetweenMarks;
  }

  #end(): LogSizeSample {
    return { index: this.#lastIndex, total: this.#lastTotal };
  }

  #cacheFirstMark(): void {
    const { index, total } = this.#marks[0] as LogSizeSample;
    this.#beforeIndex = index;
    this.#beforeTotal = total;
  }

  #totalAt(index: number): number {
    if (index <= this.#beforeIndex) return this.#beforeTotal;
    if (index >= this.#lastIndex) return this.#lastTotal;
    const position = this.#search((mark) => mark.index <= index);
    const from = this.#marks[position] as LogSizeSample;
    const to = this.#marks[position + 1] ?? this.#end();
    return from.total + ((to.total - from.total) * (index - from.index)) / (to.index - from.index);
  }

  /** The position of the last mark that satisfies `holds`, which must be true for a non-empty prefix of the marks. */
  #search(holds: (mark: LogSizeSample) => boolean): number {
    let low = 0;
    let high = this.#marks.length;
    while (high - low > 1) {
      const middle = (low + high) >>> 1;
      if (holds(this.#marks[middle] as LogSizeSample)) low = middle;
      else high = middle;
    }
    return low;
  }
}
