/**
 * The framing of all connections between nodes. docs/internals/peer-protocol.md has every layout.
 *
 *     u32 length | u32 crc32 of the next `length` bytes | u8 type | payload (length - 1 bytes)
 */
import { crc32 } from '../../base/checksum.ts';
import { readU16, readU32, readU64, writeU32 } from '../../base/bytes.ts';

/** These numbers are sent, so they must never change. */
export const FrameType = {
  hello: 1,
  refusal: 2,
  raft: 3,
  ping: 4,
  pong: 5,
  request: 6,
  response: 7,
  failure: 8,
} as const;
export type FrameType = (typeof FrameType)[keyof typeof FrameType];

/**
 * A receipt tells the dialer that its bytes are arriving. It is a failure frame with this request id, which no request
 * has. A pong would be taken for a sample of the round trip.
 */
export const receiptId = 0;

/** Length and checksum. */
export const frameHeaderBytes = 8;
/** The smallest frame: header and type. */
export const frameOverheadBytes = frameHeaderBytes + 1;

/** The received bytes violate the protocol. This is not a local bug, so the node logs it and closes the connection. */
export class WireError extends Error {
  override readonly name = 'WireError';
}

/** A frame's position in a page. */
export interface FramePosition {
  readonly start: number;
  readonly end: number;
  readonly type: FrameType;
  /** The end of the payload, if it is stored outside the page. */
  readonly tail?: Uint8Array;
}

/** Writes the header and type of the frame in [start, end). The payload must be at `start + frameOverheadBytes`. */
export function sealFrame(page: Buffer, { start, end, type, tail }: FramePosition): void {
  const body = start + frameHeaderBytes;
  page[body] = type;
  const checksum = crc32(page.subarray(body, end));
  writeU32(page, end - body + (tail?.length ?? 0), start);
  writeU32(page, tail === undefined ? checksum : crc32(tail, checksum), start + 4);
}

/** Reads a frame sequentially. Every read checks its bounds and the value's range, and throws a WireError. */
export class WireReader {
  readonly #bytes: Buffer;
  #at: number;

  constructor(bytes: Buffer, at: number) {
    this.#bytes = bytes;
    this.#at = at;
  }

  remaining(): number {
    return this.#bytes.length - this.#at;
  }

  u8(): number {
    return this.#bytes[this.#take(1)] as number;
  }

  u16(): number {
    return readU16(this.#bytes, this.#take(2));
  }

  u32(): number {
    return readU32(this.#bytes, this.#take(4));
  }

  /** 0 to 2^53 - 1. */
  u64(): number {
    const at = this.#take(8);
    if (this.#bytes[at] !== 0 || (this.#bytes[at + 1] as number) > 0x1f)
      throw new WireError('a 64-bit field exceeds 2^53 - 1');
    return readU64(this.#bytes, at);
  }

  boolean(): boolean {
    const value = this.u8();
    if (value > 1) throw new WireError(`a boolean is ${value}`);
    return value === 1;
  }

  skip(length: number): void {
    this.#take(length);
  }

  /** A view: valid only while the frame is being handled. */
  view(length: number): Buffer {
    const at = this.#take(length);
    return this.#bytes.subarray(at, at + length);
  }

  /** A copy, which outlives the frame. Small copies share pool pages, which `limitBufferPool` keeps at 8 KiB. */
  copy(length: number): Buffer {
    const bytes = this.view(length);
    const copy = Buffer.allocUnsafe(length);
    copy.set(bytes);
    return copy;
  }

  text(length: number): string {
    const at = this.#take(length);
    return this.#bytes.toString('utf8', at, at + length);
  }

  end(): void {
    if (this.remaining() !== 0) throw new WireError(`${this.remaining()} trailing bytes`);
  }

  #take(length: number): number {
    const at = this.#at;
    if (length > this.#bytes.length - at) throw this.#cutShort(length);
    this.#at = at + length;
    return at;
  }

  #cutShort(length: number): WireError {
    return new WireError(`truncated: expected ${length} bytes, found ${this.remaining()}`);
  }
}
