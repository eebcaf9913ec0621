/** Reads the parts of a command one after the other, never beyond its end. */
import { readU16, readU32, readU64, viewOf } from '../../base/bytes.ts';

/** The bytes are no command of a version known here. Stored entries are checksummed: this means a newer writer, and the replica stops. */
export class CommandFormatError extends Error {
  override readonly name = 'CommandFormatError';
}

/** Of a command most parts are read where they lie: a view of its own costs more than what it shows. */
export class ByteReader {
  readonly #bytes: Buffer;
  readonly #end: number;
  #at: number;

  constructor(bytes: Buffer, at = 0, end = bytes.length) {
    this.#bytes = bytes;
    this.#at = at;
    this.#end = end;
  }

  /** The next byte, which stays the next one. */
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

  /** One byte, 0 or 1. */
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
    return viewOf(this.#bytes, at, at + length);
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

  /** A reader of the next `length` bytes alone. */
  part(length: number): ByteReader {
    const at = this.#move(length);
    return new ByteReader(this.#bytes, at, at + length);
  }

  /** A view of all that is left. */
  rest(): Buffer {
    return this.bytes(this.#end - this.#at);
  }

  /** Fails when anything is left behind `what`. */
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
