/** Probes LevelDB's Bloom filters (util/bloom.cc, util/hash.cc). */
import type { Extent } from './table-format.ts';

const seed = 0xbc9f_1d34;
const multiplier = 0xc6a4_a793;

/** False only if the filter at `extent` of `bytes` was built without `key`. */
export function mayContain(bytes: Buffer, { from, to }: Extent, key: Buffer): boolean {
  const bits = (to - from - 1) * 8;
  let hash = hashOf(key);
  const delta = (hash >>> 17) | (hash << 15);
  for (let probes = bytes[to - 1] ?? 0; probes > 0; probes -= 1) {
    const bit = (hash >>> 0) % bits;
    if (((bytes[from + (bit >>> 3)] ?? 0) & (1 << (bit & 7))) === 0) return false;
    hash = (hash + delta) | 0;
  }
  return true;
}

function hashOf(key: Buffer): number {
  let hash = seed ^ Math.imul(key.length, multiplier);
  let at = 0;
  for (; at + 4 <= key.length; at += 4) {
    hash = Math.imul(hash + key.readInt32LE(at), multiplier);
    hash ^= hash >>> 16;
  }
  if (at === key.length) return hash;
  hash = Math.imul(hash + key.readUIntLE(at, key.length - at), multiplier);
  return hash ^ (hash >>> 24);
}
