/** Checksums and field encodings that LevelDB's file formats share. */
import { crc32c } from '@node-rs/crc32';

/** Log files and manifests store records in fragments that never cross a block (LevelDB's doc/log_format.md). */
export const logBlockBytes = 32 * 1024;
/** Checksum u32, length u16, kind u8; all little-endian. */
export const fragmentHeaderBytes = 7;

/** The end of a log file's last complete fragment. Preallocated space or a partial write may follow it. */
export function endOfFragments(file: Buffer): number {
  let end = 0;
  for (let at = 0; at + fragmentHeaderBytes <= file.length; at = end) {
    const blockLeft = logBlockBytes - (at % logBlockBytes);
    if (blockLeft < fragmentHeaderBytes) {
      end += blockLeft;
      continue;
    }
    const next = at + fragmentHeaderBytes + file.readUInt16LE(at + 4);
    const isPreallocated = file[at + 6] === 0;
    if (isPreallocated || next > file.length) break;
    end = next;
  }
  return Math.min(end, file.length);
}

/** The CRC-32C of bytes[from, to). Avoids `Buffer.subarray`, which takes as long as checksumming a block. */
export function checksumOf(bytes: Buffer, from: number, to: number): number {
  return crc32c(new Uint8Array(bytes.buffer, bytes.byteOffset + from, to - from));
}

/** LevelDB masks stored checksums, so that data with embedded checksums can be checksummed (util/crc32c.h). */
export function unmask(masked: number): number {
  const rotated = (masked - 0xa282_ead8) >>> 0;
  return ((rotated >>> 17) | (rotated << 15)) >>> 0;
}

/** Reads fields in order. Throws a RangeError if the input is truncated. */
export class FieldReader {
  offset = 0;
  readonly #bytes: Buffer;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  atEnd(): boolean {
    return this.offset >= this.#bytes.length;
  }

  rest(): Buffer {
    return this.#bytes.subarray(this.offset);
  }

  skip(length: number): void {
    if (this.offset + length > this.#bytes.length) throw new RangeError('a field is truncated');
    this.offset += length;
  }

  /** A length-prefixed byte string, as a view into the input. */
  prefixed(): Buffer {
    const length = this.varint();
    this.skip(length);
    return this.#bytes.subarray(this.offset - length, this.offset);
  }

  /** Seven bits per byte, least significant first. */
  varint(): number {
    let value = 0;
    for (let scale = 1; scale < 2 ** 50; scale *= 128) {
      const byte = this.#bytes[this.offset] ?? 0;
      this.skip(1);
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) return value;
    }
    // The numbers that LevelDB writes are far smaller, so this is corruption.
    throw new RangeError('a number is too long');
  }
}
