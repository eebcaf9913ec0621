/** A sequential, bounds-checked reader for encoded commands. */
import { readU16, readU32, readU64 } from '../../base/bytes.ts';

/** An unknown encoding. Entries are checksummed, so a newer build must have written it. The replica stops. */
export class CommandFormatError extends Error {
  override readonly name = 'CommandFormatError';
}

/** Reads most fields in place, because creating a view costs more than decoding a small field. */
export class ByteReader {
  readonly #bytes: Buffer;
  readonly #end: number;
  #at: number;

  constructor(bytes: Buffer, at = 0, end = bytes.length) {
    this.#bytes = bytes;
    this.#at = at;
    this.#end = end;
  }

  peek(): number {
    const byte = this.u8();
    this.#at -= 1;
    return byte;
  }

  isAtEnd(): boolean {
    return this.#at === this.#end;
  }

  u8(): number {
    return this.#bytes[this.#move(1)] as number;
  }

  flag(): boolean {
    const byte = this.u8();
    if (byte > 1) throw new CommandFormatError(`invalid flag ${byte}: expected 0 or 1`);
    return byte === 1;
  }

  u16(): number {
    return readU16(this.#bytes, this.#move(2));
  }

  u32(): number {
    return readU32(this.#bytes, this.#move(4));
  }

  u64(): number {
    const at = this.#move(8);
    try {
      return readU64(this.#bytes, at);
    } catch (error) {
      throw new CommandFormatError('a number exceeds 2^53 - 1', { cause: error });
    }
  }

  /** A view of the next `length` bytes. */
  bytes(length: number): Buffer {
    const at = this.#move(length);
    return this.#bytes.subarray(at, at + length);
  }

  /** The next `length` bytes as UTF-8. */
  text(length: number): string {
    const at = this.#move(length);
    return length === 0 ? '' : this.#bytes.toString('utf8', at, at + length);
  }

  /** u16 count | items */
  list<Item>(read: () => Item): Item[] {
    const items: Item[] = [];
    for (let left = this.u16(); left > 0; left -= 1) items.push(read());
    return items;
  }

  /** A reader limited to the next `length` bytes. */
  part(length: number): ByteReader {
    const at = this.#move(length);
    return new ByteReader(this.#bytes, at, at + length);
  }

  rest(): Buffer {
    return this.bytes(this.#end - this.#at);
  }

  /** Throws if any bytes remain. `what` names the decoded item in the error. */
  end(what: string): void {
    if (this.#at !== this.#end) throw new CommandFormatError(`trailing bytes after ${what}`);
  }

  #move(length: number): number {
    const at = this.#at;
    if (at + length > this.#end) throw this.#truncated(at + length);
    this.#at = at + length;
    return at;
  }

  #truncated(wanted: number): CommandFormatError {
    return new CommandFormatError(`truncated command: expected ${wanted} bytes, found ${this.#end}`);
  }
}
