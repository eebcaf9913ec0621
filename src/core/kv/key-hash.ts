/**
 * Hashes keys to partitions. This function is frozen, because a change would make every stored key unreachable.
 * `test/core/kv/key-hash.test.ts` has golden vectors.
 *
 * It is 32-bit FNV-1a (Fowler, Noll, Vo; draft-eastlake-fnv), finished with murmur3's `fmix32` (Appleby). FNV-1a alone
 * gives short, sequential keys similar upper bits, and the upper bits select the partition.
 */
const fnvOffsetBasis = 0x811c9dc5;
const fnvPrime = 0x01000193;
const openBrace = 0x7b;
const closeBrace = 0x7d;
/** Not `Buffer`, because the console runs this module in a browser. */
const utf8 = new TextEncoder();

/**
 * Returns 0 to 2^32 - 1. The first non-empty `{…}` is the key's tag. If there is one, only the tag is hashed, so keys
 * with the same tag share a partition.
 */
export function keyHash(key: Uint8Array): number {
  let hash = fnvOffsetBasis;
  let seeksTag = true;
  for (let at = 0; at < key.length; at++) {
    const byte = key[at] as number;
    if (byte === openBrace && seeksTag) {
      const close = key.indexOf(closeBrace, at + 1);
      if (close > at + 1) return hashRange(key, at + 1, close);
      seeksTag = close !== -1;
    }
    hash = Math.imul(hash ^ byte, fnvPrime);
  }
  return fmix32(hash);
}

/** `key` up to the end of its tag, if it has one. All keys that start with these bytes share a partition. */
export function throughTag(key: Uint8Array): Uint8Array | undefined {
  for (let open = key.indexOf(openBrace); open !== -1; open = key.indexOf(openBrace, open + 1)) {
    const close = key.indexOf(closeBrace, open + 1);
    if (close === -1) return undefined;
    if (close > open + 1) return key.subarray(0, close + 1);
  }
  return undefined;
}

/** Hashes node ids and partition names to points on the placement ring. */
export function textHash(text: string): number {
  const bytes = utf8.encode(text);
  return hashRange(bytes, 0, bytes.length);
}

function hashRange(bytes: Uint8Array, from: number, to: number): number {
  let hash = fnvOffsetBasis;
  for (let at = from; at < to; at++) hash = Math.imul(hash ^ (bytes[at] as number), fnvPrime);
  return fmix32(hash);
}

/** murmur3's finalizer: each input bit changes each output bit with a probability near one half. */
function fmix32(hash: number): number {
  let mixed = hash ^ (hash >>> 16);
  mixed = Math.imul(mixed, 0x85ebca6b);
  mixed ^= mixed >>> 13;
  mixed = Math.imul(mixed, 0xc2b2ae35);
  return (mixed ^ (mixed >>> 16)) >>> 0;
}
