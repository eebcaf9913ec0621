/**
 * Node cuts small Buffers from shared pages, and one Buffer that is kept retains its whole page. A node keeps many: log
 * entries, keys and idempotency digests. Its limits count only their lengths, so the size of a page bounds their error.
 */

const pageBytesMax = 8 * 1024;

/** Node allocates up to this much more, to align a page. */
const alignmentBytes = 64;

/**
 * Limits the calling thread's future pages to 8 KiB, from 64 KiB. Call it only on a thread that runs a
 * node: the pool of an application's thread belongs to the application.
 */
export function limitBufferPool(): void {
  if (Buffer.poolSize > pageBytesMax) Buffer.poolSize = pageBytesMax - alignmentBytes;
}

/** A copy that retains no memory besides its own. It is slower to make than one from the pool. */
export function unpooledCopy(bytes: Uint8Array): Buffer {
  const copy = Buffer.allocUnsafeSlow(bytes.length);
  copy.set(bytes);
  return copy;
}
