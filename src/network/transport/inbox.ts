/**
 * Splits received chunks into frames. A frame within one chunk is not copied, and is valid as long as that chunk. A
 * frame that spans chunks is copied once, into a new or pooled buffer.
 */
import { readU32 } from '../../base/bytes.ts';
import { crc32 } from '../../base/checksum.ts';
import { assert } from '../../base/assert.ts';
import type { FrameMemory } from './frame-memory.ts';
import { frameHeaderBytes, WireError } from './wire.ts';

const nothing = Buffer.alloc(0);

export class FrameInbox {
  /** The limit on a frame's type and payload. The announced length is checked before any memory is allocated. */
  bodyBytesMax: number;
  /** If set, every frame is copied into a buffer from this pool, so that it can outlive its chunk. */
  memory: FrameMemory | undefined;
  readonly #spare: FrameMemory | undefined;
  #chunk: Buffer = nothing;
  #at = 0;
  /** Assembles the header, which may be split across chunks. */
  readonly #header = Buffer.alloc(frameHeaderBytes);
  #headerFilled = 0;
  /** The body of a frame that spans chunks, and how much of it has arrived. */
  #body: Buffer | undefined;
  #bodyFilled = 0;
  #crc = 0;

  /** Without `memory`, a frame that spans chunks is copied into a buffer from `spare`. */
  constructor(bodyBytesMax: number, spare?: FrameMemory) {
    this.bodyBytesMax = bodyBytesMax;
    this.#spare = spare;
  }

  /** Call it only after `next` has returned undefined. `chunk` is in use until `next` returns undefined again. */
  push(chunk: Buffer): void {
    assert(this.#at === this.#chunk.length, 'a chunk is pushed when the one before is used up');
    this.#chunk = chunk;
    this.#at = 0;
  }

  /**
   * Returns the next frame's type and payload with a verified checksum, or undefined if more bytes are needed. The
   * result is a view of the chunk, or a buffer that stays intact until it is returned to its pool. Throws a WireError,
   * after which the stream is unusable.
   */
  next(): Buffer | undefined {
    if (this.#body === undefined) {
      if (!this.#takeHeader()) return undefined;
      const length = readU32(this.#header, 0);
      this.#crc = readU32(this.#header, 4);
      if (length === 0 || length > this.bodyBytesMax) {
        throw new WireError(`a frame of ${length} bytes; 1 to ${this.bodyBytesMax} are allowed`);
      }
      this.#headerFilled = 0;
      if (this.memory === undefined && this.#chunk.length - this.#at >= length) {
        const body = this.#chunk.subarray(this.#at, (this.#at += length));
        return this.#verified(body);
      }
      this.#body = (this.memory ?? this.#spare)?.lend(length) ?? Buffer.allocUnsafeSlow(length);
      this.#bodyFilled = 0;
    }
    this.#bodyFilled += this.#copyTo(this.#body, this.#bodyFilled);
    if (this.#bodyFilled < this.#body.length) return undefined;
    const body = this.#body;
    this.#body = undefined;
    return this.#verified(body);
  }

  #takeHeader(): boolean {
    this.#headerFilled += this.#copyTo(this.#header, this.#headerFilled);
    return this.#headerFilled === frameHeaderBytes;
  }

  /** Copies as much of the chunk as fits into `target`, starting at `filled`. */
  #copyTo(target: Buffer, filled: number): number {
    const copied = Math.min(target.length - filled, this.#chunk.length - this.#at);
    if (copied > 0) target.set(this.#chunk.subarray(this.#at, (this.#at += copied)), filled);
    if (this.#at === this.#chunk.length) {
      this.#chunk = nothing;
      this.#at = 0;
    }
    return copied;
  }

  #verified(body: Buffer): Buffer {
    if (crc32(body) !== this.#crc) throw new WireError('a frame with a wrong checksum');
    return body;
  }
}
