/** The counterpart of `ByteReader`, for use off the hot path. Throws a RangeError for a value that does not fit. */
import { writeU64 } from '../../base/bytes.ts';

export class ByteWriter {
  #bytes = Buffer.allocUnsafe(64);
  #length = 0;

  u8(value: number): this {
    this.#length = this.#reserve(1).writeUInt8(value, this.#length);
    return this;
  }

  flag(value: boolean): this {
    return this.u8(value ? 1 : 0);
  }

  u16(value: number): this {
    this.#length = this.#reserve(2).writeUInt16BE(value, this.#length);
    return this;
  }

  u32(value: number): this {
    this.#length = this.#reserve(4).writeUInt32BE(value, this.#length);
    return this;
  }

  u64(value: number): this {
    writeU64(this.#reserve(8), value, this.#length);
    this.#length += 8;
    return this;
  }

  bytes(value: Uint8Array): this {
    this.#reserve(value.length).set(value, this.#length);
    this.#length += value.length;
    return this;
  }

  /** u16 length | key */
  key(key: Uint8Array): this {
    return this.u16(key.length).bytes(key);
  }

  /** u8 length | UTF-8 */
  shortText(text: string): this {
    const bytes = Buffer.from(text);
    return this.u8(bytes.length).bytes(bytes);
  }

  /** u16 count | items */
  list<Item>(items: readonly Item[], write: (item: Item) => unknown): this {
    this.u16(items.length);
    for (const item of items) write(item);
    return this;
  }

  finish(): Buffer {
    return this.#bytes.subarray(0, this.#length);
  }

  #reserve(length: number): Buffer {
    if (this.#length + length <= this.#bytes.length) return this.#bytes;
    const larger = Buffer.allocUnsafe(2 * (this.#length + length));
    this.#bytes.copy(larger, 0, 0, this.#length);
    return (this.#bytes = larger);
  }
}
