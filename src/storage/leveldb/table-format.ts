/**
 * The layout of a LevelDB table (doc/table_format.md): data blocks, filter block, meta index, index, footer. Every
 * function throws a RangeError for bytes that LevelDB cannot have written.
 */
import { uncompress } from 'snappyjs';
import { checksumOf, FieldReader, unmask } from './level-format.ts';

/** Compression type u8, checksum u32. */
export const blockTrailerBytes = 5;
export const footerBytes = 48;
const tableMagic = Buffer.from('57fb808b247547db', 'hex');
/** The sequence number and record type that follow each key. */
const tagBytes = 8;

export interface BlockHandle {
  readonly offset: number;
  readonly size: number;
}

/** The bytes of a file with from <= position < to. */
export interface Extent {
  readonly from: number;
  readonly to: number;
}

export function parseFooter(footer: Buffer): readonly [metaIndex: BlockHandle, index: BlockHandle] {
  if (!footer.subarray(-tableMagic.length).equals(tableMagic)) throw new RangeError('its footer is invalid');
  const fields = new FieldReader(footer.subarray(0, -tableMagic.length));
  const handles = [readHandle(fields), readHandle(fields)] as const;
  if (fields.rest().some((padding) => padding !== 0)) throw new RangeError('its footer is invalid');
  return handles;
}

/** The extent of a block and its trailer. */
export function extentOf({ offset, size }: BlockHandle, tableBytes: number): Extent {
  const to = offset + size + blockTrailerBytes;
  if (to > tableBytes - footerBytes) throw new RangeError(`block at ${offset} extends past the end of the file`);
  return { from: offset, to };
}

/** Verifies a block's checksum. `bytes` were read from the file position `from`. */
export function checkBlock(bytes: Buffer, from: number, { offset, size }: BlockHandle): void {
  const end = offset - from + size + 1;
  if (checksumOf(bytes, offset - from, end) !== unmask(bytes.readUInt32LE(end))) {
    throw new RangeError(`block at ${offset} does not match its checksum`);
  }
}

export interface IndexEntry extends BlockHandle {
  /** At least the last key of this block and at most the first key of the next. Latin1, so it sorts as bytes do. */
  readonly separator: string;
}

/** Parses an index or meta index block. `block` includes the trailer. */
export function parseIndex(block: Buffer): IndexEntry[] {
  const stored = block.subarray(0, -blockTrailerBytes);
  const content = isCompressed(block) ? uncompressed(stored) : stored;
  const entries: IndexEntry[] = [];
  const reader = new FieldReader(content.subarray(0, entriesEnd(content)));
  for (let key = ''; !reader.atEnd();) {
    const [shared, unshared, valueBytes] = [reader.varint(), reader.varint(), reader.varint()];
    key = key.slice(0, shared) + content.toString('latin1', reader.offset, reader.offset + unshared);
    reader.skip(unshared);
    const end = reader.offset + valueBytes;
    entries.push({ offset: reader.varint(), size: reader.varint(), separator: key.slice(0, -tagBytes) });
    if (reader.offset !== end) throw new RangeError('an index entry does not match its declared length');
  }
  return entries;
}

function uncompressed(stored: Buffer): Buffer {
  try {
    // A byte of input yields at most 64 bytes of output. The limit keeps a corrupt length from exhausting memory.
    return uncompress(stored, 64 * stored.length);
  } catch (cause) {
    throw new RangeError('a compressed block is invalid', { cause });
  }
}

/**
 * The key at the first or last restart point of a data block, as latin1. Undefined for a compressed block, which
 * would be too costly to look into.
 */
export function restartKey(block: Buffer, which: 'first' | 'last'): string | undefined {
  if (isCompressed(block)) return undefined;
  const reader = new FieldReader(block);
  if (which === 'last') reader.skip(block.readUInt32LE(block.length - blockTrailerBytes - 8));
  const [, keyBytes] = [reader.varint(), reader.varint(), reader.varint()];
  return block.toString('latin1', reader.offset, reader.offset + keyBytes - tagBytes);
}

function isCompressed(block: Buffer): boolean {
  return block[block.length - blockTrailerBytes] === 1;
}

/** A block's entries are followed by the u32 offsets of its restart points and by their u32 count. */
function entriesEnd(content: Buffer): number {
  return content.length - 4 - 4 * content.readUInt32LE(content.length - 4);
}

function readHandle(reader: FieldReader): BlockHandle {
  return { offset: reader.varint(), size: reader.varint() };
}
