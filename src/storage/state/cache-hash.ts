/** FNV-1a of a group and a key, with a final mixing step. Returns a u32, for in-memory tables only. */
export function cacheHash(group: number, key: Uint8Array): number {
  let hash = Math.imul(group ^ 0x811c9dc5, 0x01000193);
  for (let index = 0; index < key.length; index += 1) {
    hash = Math.imul(hash ^ (key[index] as number), 0x01000193);
  }
  hash = Math.imul(hash ^ (hash >>> 15), 0x2c1b3c6d);
  return (hash ^ (hash >>> 12)) >>> 0;
}
