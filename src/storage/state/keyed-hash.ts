/**
 * HalfSipHash-1-3, the 32-bit SipHash of J.-P. Aumasson and D. J. Bernstein (github.com/veorq/SipHash), which Linux
 * uses for hash tables. Colliding keys cannot be chosen without the secret. The output is extended to a third word by
 * repeating the step that produces the second.
 */

/** Two u32. */
export type HashSecret = readonly [number, number];

/** Finalization rounds per output word. */
const lastRounds = 3;

export class KeyedHash {
  readonly #secret: HashSecret;
  /** The last hash, as three u32. */
  first = 0;
  second = 0;
  third = 0;

  constructor(secret: HashSecret) {
    this.#secret = secret;
  }

  /** Hashes `group`, a u32, followed by `key`. */
  compute(group: number, key: Uint8Array): void {
    const [k0, k1] = this.#secret;
    let v0 = k0 | 0;
    let v1 = k1 ^ 0xee;
    let v2 = k0 ^ 0x6c796765;
    let v3 = k1 ^ 0x74656462;
    let word = group | 0;
    // One word for the group, and a last one for the key's remaining bytes and the length.
    const words = (key.length >>> 2) + 2;
    for (let round = 1; ; round += 1) {
      if (round <= words) v3 ^= word;
      v0 = (v0 + v1) | 0;
      v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0;
      v0 = (v0 << 16) | (v0 >>> 16);
      v2 = (v2 + v3) | 0;
      v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2;
      v0 = (v0 + v3) | 0;
      v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0;
      v2 = (v2 + v1) | 0;
      v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2;
      v2 = (v2 << 16) | (v2 >>> 16);
      if (round < words) {
        v0 ^= word;
        word = wordAt(key, 4 * (round - 1));
      } else if (round === words) {
        v0 ^= word;
        v2 ^= 0xee;
      } else if (round === words + lastRounds) {
        this.first = (v1 ^ v3) >>> 0;
        v1 ^= 0xdd;
      } else if (round === words + 2 * lastRounds) {
        this.second = (v1 ^ v3) >>> 0;
        v1 ^= 0xdd;
      } else if (round === words + 3 * lastRounds) {
        this.third = (v1 ^ v3) >>> 0;
        return;
      }
    }
  }
}

/** Four bytes of the key, little-endian. In the last word, the top byte is the input length, including the group. */
function wordAt(key: Uint8Array, at: number): number {
  const { length } = key;
  if (at + 4 <= length) {
    return (
      (key[at] as number) |
      ((key[at + 1] as number) << 8) |
      ((key[at + 2] as number) << 16) |
      ((key[at + 3] as number) << 24)
    );
  }
  let word = (length + 4) << 24;
  for (let next = at; next < length; next += 1) word |= (key[next] as number) << (8 * (next - at));
  return word;
}
