/** CRC-32, as zlib computes it. */
import { crc32 as zlibCrc32 } from 'node:zlib';
import { crc32 as vectorCrc32 } from '@node-rs/crc32';

/** Below this size, the cheaper call of Node's own function outweighs the difference. */
const vectorBytesMin = 512;

/**
 * `previous` continues a checksum. For 100 kB, Node's function took three to five times as long as the package's.
 */
export function crc32(bytes: Uint8Array, previous = 0): number {
  // zlib returns 0 for a null pointer, which an empty buffer may have. Stored checksums must not depend on that.
  if (bytes.length === 0) return previous;
  return bytes.length < vectorBytesMin ? zlibCrc32(bytes, previous) : vectorCrc32(bytes, previous);
}
