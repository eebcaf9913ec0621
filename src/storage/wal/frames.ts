/**
 * Each batch of the write-ahead log is one frame. A frame starts on a block boundary, and counts only if it is
 * complete.
 *
 *   u32 CRC-32 of the rest of the header, seeded with the segment's salt
 *   u32 CRC-32 of the records
 *   u32 length of the records
 *   u64 frame number, gapless across segments
 *   u64 number of the oldest segment that is still needed
 *   records, each: u8 key length, u32 value length + 1 (0 deletes the key), key, value
 *   zero padding to the next block
 *
 * Each segment has a random salt, so neither a recycled file's old content nor a client's value passes for a frame.
 */
import { crc32 } from '../../base/checksum.ts';
import { readU32, readU64, writeU32, writeU64 } from '../../base/bytes.ts';

/** The disk's write unit. Direct I/O needs buffer addresses, offsets and lengths that are multiples of it. */
export const blockBytes = 4096;
export const frameHeaderBytes = 28;
export const recordHeaderBytes = 5;

export interface FrameHeader {
  readonly number: number;
  readonly oldestSegment: number;
}

export interface WalFrame extends FrameHeader {
  /** The records are in [from, to). The next frame starts at `end`. */
  readonly from: number;
  readonly to: number;
  readonly end: number;
}

export function wholeBlocks(bytes: number): number {
  return Math.ceil(bytes / blockBytes) * blockBytes;
}

/** Writes the header at `at` and the padding, around records that are already in place. Returns the frame's end. */
export function sealFrame(
  bytes: Buffer,
  { at, recordBytes, salt }: { readonly at: number; readonly recordBytes: number; readonly salt: number },
  { number, oldestSegment }: FrameHeader,
): number {
  const from = at + frameHeaderBytes;
  const to = from + recordBytes;
  const end = wholeBlocks(to);
  writeU32(bytes, crc32(bytes.subarray(from, to)), at + 4);
  writeU32(bytes, recordBytes, at + 8);
  writeU64(bytes, number, at + 12);
  writeU64(bytes, oldestSegment, at + 20);
  writeU32(bytes, crc32(bytes.subarray(at + 4, from), salt), at);
  bytes.fill(0, to, end);
  return end;
}

/** The frame header at `at`, if it is valid. The frame's records may be incomplete. */
function readHeader(bytes: Buffer, at: number, salt: number): FrameHeader | undefined {
  if (at + frameHeaderBytes > bytes.length) return undefined;
  if (readU32(bytes, at) !== crc32(bytes.subarray(at + 4, at + frameHeaderBytes), salt)) return undefined;
  return { number: readU64(bytes, at + 12), oldestSegment: readU64(bytes, at + 20) };
}

/** The frame at `at`, if it is complete and valid. */
function readFrame(bytes: Buffer, at: number, salt: number): WalFrame | undefined {
  const header = readHeader(bytes, at, salt);
  if (header === undefined) return undefined;
  const from = at + frameHeaderBytes;
  const to = from + readU32(bytes, at + 8);
  if (to > bytes.length || readU32(bytes, at + 4) !== crc32(bytes.subarray(from, to))) return undefined;
  return { ...header, from, to, end: wholeBlocks(to) };
}

/** Searches from `at` for a frame, complete or not, with a number above `number`. Returns its number. */
export function findLaterFrame(
  bytes: Buffer,
  { at, salt, number }: { readonly at: number; readonly salt: number; readonly number: number },
): number | undefined {
  for (let block = at; block < bytes.length; block += blockBytes) {
    const header = readHeader(bytes, block, salt);
    if (header !== undefined && header.number > number) return header.number;
  }
  return undefined;
}

/**
 * The complete frames from the start of a segment. Numbers must increase: with one salt in 2^32, a block of zeros or a
 * recycled file's old content passes the checksum, but such a frame has a lower number.
 */
export function* framesOf(bytes: Buffer, salt: number): Generator<WalFrame> {
  let [end, number] = [0, 0];
  for (let frame = readFrame(bytes, end, salt); frame !== undefined && frame.number > number;) {
    yield frame;
    ({ end, number } = frame);
    frame = readFrame(bytes, end, salt);
  }
}

/** The end of the last complete frame. */
export function endOfFrames(bytes: Buffer, salt: number): number {
  return [...framesOf(bytes, salt)].at(-1)?.end ?? 0;
}

/** `valueBytes` is undefined for a delete. */
export function writeRecordHeader(bytes: Buffer, at: number, keyBytes: number, valueBytes: number | undefined): void {
  bytes[at] = keyBytes;
  writeU32(bytes, valueBytes === undefined ? 0 : valueBytes + 1, at + 1);
}
