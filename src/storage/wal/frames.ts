/**
 * How one batch lies in a segment of the write-ahead log: a frame, which begins with a block of the disk and is all there or counts for nothing.
 *
 *   u32 CRC-32 of the rest of the header, begun with the segment's salt
 *   u32 CRC-32 of the records
 *   u32 bytes of the records
 *   u64 number: gapless over all segments
 *   u64 number of the oldest segment that is still needed
 *   records, each: u8 length of its key, u32 length of its value + 1 (0: the key is deleted), key, value
 *   zeros up to the next block
 *
 * The salt is drawn for each segment: what a file held in an earlier use, or what a client wrote into a value, is never taken for a frame.
 */
import { crc32 } from 'node:zlib';
import { readU32, readU64, viewOf, writeU32, writeU64 } from '../../base/bytes.ts';

/** What disks write as one, and what memory, place and length of direct I/O have to be multiples of. */
export const blockBytes = 4096;
export const frameHeaderBytes = 28;
export const recordHeaderBytes = 5;

export interface FrameHead {
  readonly number: number;
  readonly oldestSegment: number;
}

export interface Frame extends FrameHead {
  /** Where its records begin and end, and where the next frame begins. */
  readonly from: number;
  readonly to: number;
  readonly end: number;
}

export function wholeBlocks(bytes: number): number {
  return Math.ceil(bytes / blockBytes) * blockBytes;
}

/** Makes a frame at `at` of the `recordBytes` that lie behind the room for its header. Returns where it ends. */
export function sealFrame(
  bytes: Buffer,
  { at, recordBytes, salt }: { readonly at: number; readonly recordBytes: number; readonly salt: number },
  { number, oldestSegment }: FrameHead,
): number {
  const from = at + frameHeaderBytes;
  const to = from + recordBytes;
  const end = wholeBlocks(to);
  writeU32(bytes, crc32(viewOf(bytes, from, to)), at + 4);
  writeU32(bytes, recordBytes, at + 8);
  writeU64(bytes, number, at + 12);
  writeU64(bytes, oldestSegment, at + 20);
  writeU32(bytes, crc32(viewOf(bytes, at + 4, from), salt), at);
  bytes.fill(0, to, end);
  return end;
}

/** What a frame that was begun at `at` says of itself; undefined where none was. */
function readHead(bytes: Buffer, at: number, salt: number): FrameHead | undefined {
  if (at + frameHeaderBytes > bytes.length) return undefined;
  if (readU32(bytes, at) !== crc32(viewOf(bytes, at + 4, at + frameHeaderBytes), salt)) return undefined;
  return { number: readU64(bytes, at + 12), oldestSegment: readU64(bytes, at + 20) };
}

/** The frame at `at`; undefined where none is whole. */
function readFrame(bytes: Buffer, at: number, salt: number): Frame | undefined {
  const head = readHead(bytes, at, salt);
  if (head === undefined) return undefined;
  const from = at + frameHeaderBytes;
  const to = from + readU32(bytes, at + 8);
  if (to > bytes.length || readU32(bytes, at + 4) !== crc32(viewOf(bytes, from, to))) return undefined;
  return { ...head, from, to, end: wholeBlocks(to) };
}

/** The number of a frame that was begun at `at` or behind it, whole or not, and has a higher number than `number`; undefined when there is none. */
export function frameBegunAfter(
  bytes: Buffer,
  { at, salt, number }: { readonly at: number; readonly salt: number; readonly number: number },
): number | undefined {
  for (let block = at; block < bytes.length; block += blockBytes) {
    const head = readHead(bytes, block, salt);
    if (head !== undefined && head.number > number) return head.number;
  }
  return undefined;
}

/**
 * The whole frames of a segment, from its beginning on. Their numbers grow: one in 2^32 salts lets a block of zeros, or what the file held before, pass for
 * a frame, and these have lower numbers.
 */
export function* framesOf(bytes: Buffer, salt: number): Generator<Frame> {
  let [end, number] = [0, 0];
  for (let frame = readFrame(bytes, end, salt); frame !== undefined && frame.number > number;) {
    yield frame;
    ({ end, number } = frame);
    frame = readFrame(bytes, end, salt);
  }
}

/** Where the last whole frame ends. */
export function endOfFrames(bytes: Buffer, salt: number): number {
  return [...framesOf(bytes, salt)].at(-1)?.end ?? 0;
}

/** Writes what stands before a record's key and value. */
export function writeRecordHeader(bytes: Buffer, at: number, keyBytes: number, valueBytes: number | undefined): void {
  bytes[at] = keyBytes;
  writeU32(bytes, valueBytes === undefined ? 0 : valueBytes + 1, at + 1);
}
