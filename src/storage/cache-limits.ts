/** The largest sizes that the caches can have. Their settings allow more. */
import { constants } from 'node:buffer';

export const cacheBytesMax = {
  /** classic-level reads the size as 32 bits, so a larger one would wrap around. */
  blockCacheBytes: 2 ** 32 - 1,
  /** The cache is one `Uint32Array`, which has at most 2^32 elements on Node.js 20. */
  headerCacheBytes: constants.MAX_LENGTH * Uint32Array.BYTES_PER_ELEMENT,
} as const;
