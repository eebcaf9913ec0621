/**
 * A pool of buffers for the bodies of large frames. A new buffer per frame would be cheap to allocate but expensive to
 * free: buffers are outside V8's heap, and enough of them trigger a full, multithreaded garbage collection that delays
 * other work on the machine.
 *
 * Safety: a buffer is reused only after it is returned. Failing to return one costs an allocation, but never corrupts
 * data.
 */

/** The minimum allocation, so that a spare buffer fits nearly every frame that spans several reads. */
const bytesMin = 64 * 1024;

export class FrameMemory {
  /** Returned buffers beyond this total are left to the garbage collector. */
  readonly #spareBytesMax: number;
  readonly #own = new WeakSet<ArrayBufferLike>();
  #spare: ArrayBufferLike[] = [];

  constructor(spareBytesMax: number) {
    this.#spareBytesMax = spareBytesMax;
  }

  /** Returns `length` bytes for the caller's exclusive use. Their contents are unspecified. */
  lend(length: number): Buffer {
    const found = this.#spare.findIndex(({ byteLength }) => byteLength >= length);
    const [memory = this.#allocate(length)] = found < 0 ? [] : this.#spare.splice(found, 1);
    return Buffer.from(memory, 0, length);
  }

  owns({ buffer }: Buffer): boolean {
    return this.#own.has(buffer);
  }

  /** The caller must not use the buffer afterwards. Ignores one that is not from this pool or was already returned. */
  giveBack({ buffer }: Buffer): void {
    if (!this.#own.has(buffer) || this.#spare.includes(buffer)) return;
    const spareBytes = this.#spare.reduce((sum, { byteLength }) => sum + byteLength, 0);
    if (spareBytes + buffer.byteLength <= this.#spareBytesMax) this.#spare.push(buffer);
  }

  /** Rounds up to a power of two, so that frames of similar size can reuse each other's buffers. */
  #allocate(length: number): ArrayBufferLike {
    const { buffer } = Buffer.allocUnsafeSlow(Math.max(bytesMin, 2 ** Math.ceil(Math.log2(length))));
    this.#own.add(buffer);
    return buffer;
  }
}
