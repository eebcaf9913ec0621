/**
 * Fixed-width unsigned integers. All formats use big-endian, so that encoded keys sort numerically. 64-bit fields hold
 * JavaScript's safe integers, 0 to 2^53 - 1. A larger value on disk or on the wire is corruption.
 *
 * Buffer's own methods take half as long again for a 32-bit field, and need a BigInt for a 64-bit one.
 */
const TWO_32 = 0x1_0000_0000;

/** Returns the end offset. Like the functions below, throws a RangeError for a value or offset that is out of range. */
export function writeU16(bytes: Buffer, value: number, offset: number): number {
  if ((value & 0xffff) !== value) throw doesNotFit(value, 2);
  expectWithin(bytes, offset, offset + 2);
  bytes[offset] = value >>> 8;
  bytes[offset + 1] = value;
  return offset + 2;
}

export function readU16(bytes: Buffer, offset: number): number {
  expectWithin(bytes, offset, offset + 2);
  return (byteAt(bytes, offset) << 8) | byteAt(bytes, offset + 1);
}

/** Returns the end offset. */
export function writeU32(bytes: Buffer, value: number, offset: number): number {
  if (value >>> 0 !== value) throw doesNotFit(value, 4);
  expectWithin(bytes, offset, offset + 4);
  setWord(bytes, value, offset);
  return offset + 4;
}

/** Writes the low 32 bits of `value`. The caller checks the offset. */
function setWord(bytes: Buffer, value: number, offset: number): void {
  bytes[offset] = value >>> 24;
  bytes[offset + 1] = value >>> 16;
  bytes[offset + 2] = value >>> 8;
  bytes[offset + 3] = value;
}

export function readU32(bytes: Buffer, offset: number): number {
  expectWithin(bytes, offset, offset + 4);
  return wordAt(bytes, offset);
}

/** The caller checks the offset. */
function wordAt(bytes: Buffer, offset: number): number {
  const high = (byteAt(bytes, offset) << 24) | (byteAt(bytes, offset + 1) << 16);
  return (high | (byteAt(bytes, offset + 2) << 8) | byteAt(bytes, offset + 3)) >>> 0;
}

/** The caller checks the offset. */
function byteAt(bytes: Buffer, offset: number): number {
  return bytes[offset] as number;
}

function expectWithin({ length }: Buffer, from: number, to: number): void {
  if (!(from >= 0 && from <= to && to <= length)) throw notWithin(length, from, to);
}

// Errors are built in separate functions, because V8's inlining budget also counts code that never runs.
function notWithin(length: number, from: number, to: number): RangeError {
  return new RangeError(`not all of ${from} to ${to} is within ${length} bytes`);
}

function doesNotFit(value: number, length: number): RangeError {
  return new RangeError(`${value} does not fit in ${length} bytes`);
}

/** Throws a RangeError for a value that `readU64` would reject, so that it never reaches a log. */
export function writeU64(bytes: Buffer, value: number, offset: number): void {
  if (value >>> 0 !== value) return writeLargeU64(bytes, value, offset);
  expectWithin(bytes, offset, offset + 8);
  bytes[offset] = bytes[offset + 1] = bytes[offset + 2] = bytes[offset + 3] = 0;
  setWord(bytes, value, offset + 4);
}

function writeLargeU64(bytes: Buffer, value: number, offset: number): void {
  const high = Math.floor(value / TWO_32);
  if (!(high < 0x20_0000)) throw new RangeError(`${value} is beyond the 64-bit fields, which end at 2^53 - 1`);
  writeU32(bytes, high, offset);
  writeU32(bytes, value - high * TWO_32, offset + 4);
}

/** Throws a RangeError for a value above 2^53 - 1. */
export function readU64(bytes: Buffer, offset: number): number {
  expectWithin(bytes, offset, offset + 8);
  const high = wordAt(bytes, offset);
  if (high >= 0x20_0000) throw new RangeError(`64-bit field at ${offset} exceeds 2^53 - 1`);
  const low = wordAt(bytes, offset + 4);
  // The sum would be a float even if small, and V8 migrates every object whose field held an integer before.
  return high === 0 ? low : high * TWO_32 + low;
}

/** Returns a Buffer over the same memory, without copying. */
export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** Like `Buffer.from`. A small copy shares a page of Node's pool. */
export function copyOfBytes(bytes: Uint8Array): Buffer {
  const copy = Buffer.allocUnsafe(bytes.length);
  copy.set(bytes);
  return copy;
}

/** The lowest key above `key`. */
export function successor(key: Uint8Array): Buffer {
  const next = Buffer.allocUnsafe(key.length + 1);
  next.set(key);
  next[key.length] = 0;
  return next;
}

/** The lowest key above all that begin with `prefix`; undefined when there is none. */
export function prefixEnd(prefix: Uint8Array): Buffer | undefined {
  const end = Buffer.from(prefix);
  for (let last = end.length - 1; last >= 0; last -= 1) {
    const byte = end[last] as number;
    if (byte === 0xff) continue;
    end[last] = byte + 1;
    return end.subarray(0, last + 1);
  }
  return undefined;
}

/** A reusable buffer. Its contents are valid only until the next `take`. */
export class Scratch {
  #bytes: Buffer;

  constructor(length = 64 * 1024) {
    this.#bytes = Buffer.allocUnsafeSlow(length);
  }

  /** Returns at least `length` bytes with unspecified contents. */
  take(length: number): Buffer {
    const had = this.#bytes.length;
    if (had < length) this.#bytes = Buffer.allocUnsafeSlow(Math.max(length, 2 * had));
    return this.#bytes;
  }
}

/** The longest prefix of all `keys`, as a view of the first. Empty if there are none. */
export function commonPrefix(keys: readonly Uint8Array[]): Buffer {
  const [first = new Uint8Array()] = keys;
  let { length } = first;
  for (const key of keys) {
    let shared = 0;
    while (shared < length && key[shared] === first[shared]) shared += 1;
    length = shared;
  }
  return asBuffer(first).subarray(0, length);
}
