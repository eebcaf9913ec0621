import { hash, randomBytes } from 'node:crypto';

/** A set of keys, as salted hashes of 8 bytes. With n keys, it mistakes another for one of them with odds of n in 2^64. */
export class KeySet {
  readonly #salt = randomBytes(16);
  #hashes = new BigUint64Array(1024);
  #size = 0;
  #isSorted = true;

  add(key: Uint8Array): void {
    if (this.#size === this.#hashes.length) {
      const larger = new BigUint64Array(2 * this.#size);
      larger.set(this.#hashes);
      this.#hashes = larger;
    }
    this.#hashes[this.#size] = this.#hashOf(key);
    this.#size += 1;
    this.#isSorted = false;
  }

  has(key: Uint8Array): boolean {
    if (!this.#isSorted) this.#hashes.subarray(0, this.#size).sort();
    this.#isSorted = true;
    const wanted = this.#hashOf(key);
    let low = 0;
    for (let high = this.#size; low < high;) {
      const middle = (low + high) >>> 1;
      if ((this.#hashes[middle] as bigint) < wanted) low = middle + 1;
      else high = middle;
    }
    return low < this.#size && this.#hashes[low] === wanted;
  }

  #hashOf(key: Uint8Array): bigint {
    return hash('sha256', Buffer.concat([this.#salt, key]), 'buffer').readBigUInt64BE();
  }
}
