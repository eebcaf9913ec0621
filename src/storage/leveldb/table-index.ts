/**
 * A verified copy of one table's index and Bloom filters. It tells which bytes of the file LevelDB used for a read, so
 * that only those have to be verified. Corruption is thrown as a RangeError.
 */
import { lowest } from '../binary-search.ts';
import { mayContain } from './bloom-filter.ts';
import {
  checkBlock,
  extentOf,
  footerBytes,
  parseFooter,
  parseIndex,
  restartKey,
  type BlockHandle,
  type Extent,
  type IndexEntry,
} from './table-format.ts';

/** Reads from the table's file. The result is valid until the next call. */
export type ReadExtent = (extent: Extent) => Buffer;

/** Work in small steps, each of which yields how many bytes it verified. */
export type Verification = Generator<number, void, undefined>;

/** The keys that a scan has covered, both ends included. */
export interface ScannedRange {
  readonly from: Buffer;
  readonly to: Buffer;
  readonly reverse: boolean;
}

/** The filter block has one filter for each 2 KiB of data block offsets. */
const filterSpanBytes = 2048;
/** The heap taken by a parsed index entry, without its key. */
const entryHeapBytes = 96;

export class TableIndex {
  readonly memoryBytes: number;
  readonly #read: ReadExtent;
  readonly #tableBytes: number;
  readonly #blocks: readonly IndexEntry[];
  /** Everything after the data blocks: filters, their offsets, meta index, index and footer. */
  readonly #tail: Buffer;
  readonly #filterOffsetsAt: number;
  /** The last fields of the filter block, which say where its offsets are. */
  readonly #filterTrailerAt: number;

  constructor(tableBytes: number, read: ReadExtent) {
    this.#read = read;
    this.#tableBytes = tableBytes;
    const footer = Buffer.from(read({ from: tableBytes - footerBytes, to: tableBytes }));
    const [metaIndexHandle, indexHandle] = parseFooter(footer);
    const metaIndex = Buffer.from(this.#verifiedBlock(metaIndexHandle));
    const index = Buffer.from(this.#verifiedBlock(indexHandle));
    // classic-level always configures a filter.
    const [filter] = parseIndex(metaIndex);
    if (filter === undefined) throw new RangeError('it has no filter block');
    this.#tail = Buffer.concat([this.#verifiedBlock(filter), metaIndex, index, footer]);
    this.#filterTrailerAt = filter.size - 5;
    this.#filterOffsetsAt = this.#tail.readUInt32LE(this.#filterTrailerAt);
    this.#blocks = parseIndex(index);
    this.memoryBytes = this.#tail.length + index.length + entryHeapBytes * this.#blocks.length;
  }

  /**
   * Verifies what a lookup of `key` used: the index, one filter and one data block. If the verified filter rules the
   * key out, the table has no version of it to lose and nothing is read. That keeps lookups of new keys cheap.
   * Returns whether anything was read.
   */
  verifyLookup(key: Buffer, version: 'newest' | 'any'): boolean {
    const name = key.toString('latin1');
    const first = this.#firstReaching(name);
    // Versions of a key are stored newest first. They start in the next block if a shortened separator equals the key.
    const end = Math.min(this.#blocks.length, version === 'newest' ? first + 2 : Infinity);
    let isUsed = false;
    for (let at = first; at < end; at += 1) {
      const block = this.#blocks[at] as IndexEntry;
      const offsetAt = this.#filterOffsetsAt + 4 * Math.floor(block.offset / filterSpanBytes);
      const filter = { from: this.#tail.readUInt32LE(offsetAt), to: this.#tail.readUInt32LE(offsetAt + 4) };
      if (mayContain(this.#tail, filter, key)) {
        isUsed = true;
        this.#verifiedBlock(block);
        this.#compareTail(filter);
        this.#compareTail({ from: offsetAt, to: offsetAt + 8 });
      }
      if (block.separator !== name) break;
    }
    if (isUsed) this.#compareTail({ from: this.#filterTrailerAt, to: this.#tail.length });
    return isUsed;
  }

  /**
   * Verifies what a scan used: the index, the blocks in its range, and the block of the first record past the range.
   * An iterator reads that record too, and a corrupt key there can end the scan early.
   */
  *verifyScan(range: ScannedRange): Verification {
    const [from, to] = [range.from.toString('latin1'), range.to.toString('latin1')];
    const blocks = this.#blocks;
    this.#compareTail({ from: this.#filterTrailerAt, to: this.#tail.length });
    const first = this.#firstReaching(from);
    let needsPrevious = range.reverse;
    for (let at = first, isPast = false; at < blocks.length && !isPast; at += 1) {
      const block = this.#verifiedBlock(blocks[at] as IndexEntry);
      if (needsPrevious && at === first) needsPrevious = (restartKey(block, 'first') ?? from) >= from;
      isPast = (restartKey(block, 'last') ?? blocks[at - 1]?.separator ?? to) > to;
      yield block.length;
    }
    if (needsPrevious && first > 0) yield this.#verifiedBlock(blocks[first - 1] as IndexEntry).length;
  }

  #firstReaching(name: string): number {
    return lowest(0, this.#blocks.length, (at) => (this.#blocks[at] as IndexEntry).separator >= name);
  }

  #verifiedBlock(handle: BlockHandle): Buffer {
    const block = this.#read(extentOf(handle, this.#tableBytes));
    checkBlock(block, handle.offset, handle);
    return block;
  }

  /** LevelDB uses the index and the filters in the mapped file, so they can change after the copy was made. */
  #compareTail({ from, to }: Extent): void {
    const tailAt = this.#tableBytes - this.#tail.length;
    if (this.#read({ from: tailAt + from, to: tailAt + to }).compare(this.#tail, from, to) !== 0) {
      throw new RangeError('its index or filter block has changed');
    }
  }
}

/** Enough for the tables of some 30 million small keys. */
const cachedBytesMax = 64 * 1024 * 1024;

/** Indexes by table number. The one loaded first is evicted first. */
export class TableIndexCache {
  readonly #indexes = new Map<number, TableIndex>();
  #bytes = 0;

  get(table: number): TableIndex | undefined {
    return this.#indexes.get(table);
  }

  add(table: number, index: TableIndex): TableIndex {
    this.#bytes += index.memoryBytes;
    for (const oldest of this.#indexes.keys()) {
      if (this.#bytes <= cachedBytesMax) break;
      this.delete(oldest);
    }
    this.#indexes.set(table, index);
    return index;
  }

  delete(table: number): void {
    this.#bytes -= this.#indexes.get(table)?.memoryBytes ?? 0;
    this.#indexes.delete(table);
  }
}
