import { describe, expect, test } from 'vitest';
import { readU16, readU32, readU64, writeU16, writeU32, writeU64 } from '../../src/base/bytes.ts';

const widths = [
  { name: '16 bits', bytes: 2, max: 0xffff, write: writeU16, read: readU16 },
  { name: '32 bits', bytes: 4, max: 0xffff_ffff, write: writeU32, read: readU32 },
  { name: '64 bits', bytes: 8, max: Number.MAX_SAFE_INTEGER, write: writeU64, read: readU64 },
];

describe.each(widths)('a field of $name', ({ bytes: width, max, write, read }) => {
  test('is big-endian and round-trips', () => {
    for (const value of [0, 1, 0x7f, 0x80, 0x1234, Math.floor(max / 2), Math.ceil(max / 2), max]) {
      const bytes = Buffer.alloc(width + 2, 0xaa);
      write(bytes, value, 1);
      expect(bytes.toString('hex')).toBe(`aa${value.toString(16).padStart(2 * width, '0')}aa`);
      expect(read(bytes, 1)).toBe(value);
    }
  });

  test('rejects other numbers without writing', () => {
    const bytes = Buffer.alloc(width);
    for (const value of [max + 1, -1, 0.5, NaN, Infinity]) expect(() => write(bytes, value, 0)).toThrow(RangeError);
    expect(bytes).toEqual(Buffer.alloc(width));
  });

  test('stays within its buffer, even if the underlying memory is larger', () => {
    const bytes = Buffer.alloc(width + 4).subarray(2, width + 2);
    for (const offset of [-1, 1, width, NaN]) {
      expect(() => write(bytes, 1, offset)).toThrow(RangeError);
      expect(() => read(bytes, offset)).toThrow(RangeError);
    }
  });
});
