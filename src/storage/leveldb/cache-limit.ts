/** classic-level reads the size of its cache as 32 bits, so a larger one would wrap around. The setting allows more. */
export const blockCacheBytesMax = 2 ** 32 - 1;
