/**
 * The encoded frames that wait to be written to one connection. Frames are built in pages. Raft messages share the open
 * frame while they fit, and otherwise start a new page. A body is copied once, into the page that the socket writes
 * from. Ordinary pages are never reused, so a write in flight cannot be overwritten. A larger frame has a page to itself,
 * which may come from a pool. A frame's tail is not copied: the socket writes it from the caller's memory.
 */
import { asBuffer } from '../../base/bytes.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { PeerMessage } from '../../core/ports/transport.ts';
import type { FrameMemory } from './frame-memory.ts';
import { encodeMessage } from './messages.ts';
import { frameOverheadBytes, FrameType, sealFrame } from './wire.ts';

const nothing = Buffer.alloc(0);

export class FrameOutbox {
  readonly #pageBytes: number;
  readonly #spare: FrameMemory | undefined;
  #page: Buffer = nothing;
  /** The start of the page's bytes that have not been taken yet. */
  #from = 0;
  #end = 0;
  /** The offset of the Raft frame that still accepts messages, or -1. */
  #openFrame = -1;
  #chunks: Buffer[] = [];
  #bytes = 0;

  /** The caller gives each chunk back to `spare` once it is written. */
  constructor(pageBytes: number, spare?: FrameMemory) {
    this.#pageBytes = pageBytes;
    this.#spare = spare;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** `length` is `messageBytes(message)`. */
  addMessage(partition: PartitionId, message: PeerMessage, length: number): void {
    if (this.#openFrame < 0 || this.#end + length > this.#page.length) {
      this.#reserve(frameOverheadBytes + length);
      this.#openFrame = this.#end;
      this.#advance(frameOverheadBytes);
    }
    encodeMessage(this.#page, this.#end, { partition, message });
    this.#advance(length);
  }

  /** Adds a non-Raft frame. `write` fills in `length` bytes of payload at `at`, and `tail` follows them. */
  addFrame(type: FrameType, length: number, write: (page: Buffer, at: number) => void, tail?: Uint8Array): void {
    this.#reserve(frameOverheadBytes + length);
    const start = this.#end;
    write(this.#page, start + frameOverheadBytes);
    this.#advance(frameOverheadBytes + length);
    if (tail === undefined || tail.length === 0) return sealFrame(this.#page, { start, end: this.#end, type });
    sealFrame(this.#page, { start, end: this.#end, type, tail });
    this.#cut();
    this.#chunks.push(asBuffer(tail));
    this.#bytes += tail.length;
  }

  /** Removes and returns all queued bytes, in order. Each chunk holds whole frames, except that a tail is separate. */
  take(): readonly Buffer[] {
    this.#cut();
    const chunks = this.#chunks;
    this.#chunks = [];
    this.#bytes = 0;
    return chunks;
  }

  #advance(length: number): void {
    this.#end += length;
    this.#bytes += length;
  }

  /** Closes the open frame and makes room for `length` contiguous bytes. */
  #reserve(length: number): void {
    this.#closeFrame();
    if (this.#end + length <= this.#page.length) return;
    this.#cut();
    const lent = length > this.#pageBytes ? this.#spare?.lend(length) : undefined;
    this.#page = lent ?? Buffer.allocUnsafeSlow(Math.max(length, this.#pageBytes));
    this.#from = 0;
    this.#end = 0;
  }

  #closeFrame(): void {
    if (this.#openFrame < 0) return;
    sealFrame(this.#page, { start: this.#openFrame, end: this.#end, type: FrameType.raft });
    this.#openFrame = -1;
  }

  #cut(): void {
    this.#closeFrame();
    if (this.#end === this.#from) return;
    this.#chunks.push(this.#page.subarray(this.#from, this.#end));
    this.#from = this.#end;
  }
}
