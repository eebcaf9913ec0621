/**
 * The first word of SHA-256 (FIPS 180-4), which selects a job's shard. Browsers offer the hash only asynchronously, and
 * only on pages that are served over HTTPS.
 */

const blockBytes = 64;
const primes = firstPrimes(64);
/** §4.2.2 and §5.3.3: the first 32 bits of the fractional parts of the primes' roots. */
const roundConstants = Int32Array.from(primes, (prime) => fractionBits(Math.cbrt(prime)));
const initialHash = Int32Array.from(primes.slice(0, 8), (prime) => fractionBits(Math.sqrt(prime)));
const utf8 = new TextEncoder();
/** Reused, because allocating them would take longer than the hash. */
const schedule = new Int32Array(64);
const hash = new Int32Array(8);
const shortMessage = new Uint8Array(8 * blockBytes);

export function firstWordOfSha256(text: string): number {
  // §5.1.1: the text, a one bit, zeros, and the length in bits. A UTF-16 unit takes at most three bytes.
  const bytesMax = 3 * text.length + 2 * blockBytes;
  const message = bytesMax <= shortMessage.length ? shortMessage.fill(0) : new Uint8Array(bytesMax);
  const { written } = utf8.encodeInto(text, message);
  const end = Math.ceil((written + 9) / blockBytes) * blockBytes;
  const view = new DataView(message.buffer);
  view.setUint8(written, 0x80);
  view.setUint32(end - 4, 8 * written);

  hash.set(initialHash);
  for (let offset = 0; offset < end; offset += blockBytes) compress(view, offset);
  return at(hash, 0) >>> 0;
}

/** §6.2.2, with its names for the working variables. */
function compress(message: DataView, offset: number): void {
  for (let t = 0; t < 16; t += 1) schedule[t] = message.getInt32(offset + 4 * t);
  for (let t = 16; t < 64; t += 1) {
    const early = at(schedule, t - 15);
    const late = at(schedule, t - 2);
    const sigma0 = rotate(early, 7) ^ rotate(early, 18) ^ (early >>> 3);
    const sigma1 = rotate(late, 17) ^ rotate(late, 19) ^ (late >>> 10);
    schedule[t] = sigma1 + at(schedule, t - 7) + sigma0 + at(schedule, t - 16);
  }
  let [a = 0, b = 0, c = 0, d = 0, e = 0, f = 0, g = 0, h = 0] = hash;
  for (let t = 0; t < 64; t += 1) {
    const choice = (e & f) ^ (~e & g);
    const majority = (a & b) ^ (a & c) ^ (b & c);
    const t1 = h + (rotate(e, 6) ^ rotate(e, 11) ^ rotate(e, 25)) + choice + at(roundConstants, t) + at(schedule, t);
    const t2 = (rotate(a, 2) ^ rotate(a, 13) ^ rotate(a, 22)) + majority;
    h = g;
    g = f;
    f = e;
    e = (d + t1) | 0;
    d = c;
    c = b;
    b = a;
    a = (t1 + t2) | 0;
  }
  [a, b, c, d, e, f, g, h].forEach((word, index) => (hash[index] = at(hash, index) + word));
}

function at(words: Int32Array, index: number): number {
  return words[index] as number;
}

function rotate(word: number, bits: number): number {
  return (word >>> bits) | (word << (32 - bits));
}

function fractionBits(root: number): number {
  return Math.floor((root % 1) * 2 ** 32);
}

function firstPrimes(count: number): number[] {
  const found: number[] = [];
  for (let number = 2; found.length < count; number += 1) {
    if (found.every((prime) => number % prime !== 0)) found.push(number);
  }
  return found;
}
