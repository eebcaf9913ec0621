/**
 * Validates a msgpack value without decoding it. A decoder allocates arrays of the announced length, and 5 bytes can
 * announce four billion items. This check runs first, so that decoding uses memory proportional to the bytes received.
 * Layout: https://github.com/msgpack/msgpack/blob/master/spec.md
 */
import { WireError, WireReader } from './wire.ts';

/** The encoder's depth limit. */
const depthMax = 100;

/** Throws a WireError unless `bytes` is exactly one complete value, nested at most 100 deep. */
export function checkMsgpack(bytes: Buffer): void {
  const reader = new WireReader(bytes, 0);
  /** The number of unread values at each level, outermost first. */
  const remaining = [1];
  while (remaining.length > 0) {
    const level = remaining.length - 1;
    const left = remaining[level] as number;
    if (left === 0) {
      remaining.pop();
      continue;
    }
    remaining[level] = left - 1;
    const children = skipValue(reader);
    if (children === 0) continue;
    // Each value takes at least one byte, so a valid count cannot exceed the remaining bytes.
    if (children > reader.remaining()) throw new WireError(`msgpack: ${children} values announced, too few bytes`);
    if (remaining.length > depthMax) throw new WireError(`msgpack: nested deeper than ${depthMax}`);
    remaining.push(children);
  }
  reader.end();
}

/** Skips one value's own bytes, and returns the number of values nested in it. */
function skipValue(reader: WireReader): number {
  const head = reader.u8();
  if (head <= 0x7f || head >= 0xe0) return 0; // small integers
  if (head <= 0x8f) return 2 * (head & 0x0f);
  if (head <= 0x9f) return head & 0x0f;
  if (head <= 0xbf) return skip(reader, head & 0x1f);
  switch (head) {
    case 0xc0: // nil, false, true
    case 0xc2:
    case 0xc3:
      return 0;
    case 0xc4: // binary and string, by the width of their length
    case 0xd9:
      return skip(reader, reader.u8());
    case 0xc5:
    case 0xda:
      return skip(reader, reader.u16());
    case 0xc6:
    case 0xdb:
      return skip(reader, reader.u32());
    case 0xc7: // extensions, which also have a type byte
      return skip(reader, reader.u8() + 1);
    case 0xc8:
      return skip(reader, reader.u16() + 1);
    case 0xc9:
      return skip(reader, reader.u32() + 1);
    case 0xcc: // integers and floats by width
    case 0xd0:
      return skip(reader, 1);
    case 0xcd:
    case 0xd1:
      return skip(reader, 2);
    case 0xca:
    case 0xce:
    case 0xd2:
      return skip(reader, 4);
    case 0xcb:
    case 0xcf:
    case 0xd3:
      return skip(reader, 8);
    case 0xd4: // fixed extensions of 1, 2, 4, 8, 16 bytes, and the type byte
    case 0xd5:
    case 0xd6:
    case 0xd7:
    case 0xd8:
      return skip(reader, 1 + 2 ** (head - 0xd4));
    case 0xdc:
      return reader.u16();
    case 0xdd:
      return reader.u32();
    case 0xde:
      return 2 * reader.u16();
    case 0xdf:
      return 2 * reader.u32();
    default:
      throw new WireError('msgpack: 0xc1 is never used');
  }
}

function skip(reader: WireReader, length: number): 0 {
  reader.skip(length);
  return 0;
}
