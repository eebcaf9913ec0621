import { describe, expect, onTestFinished, test } from 'vitest';
import { readU16, readU32, readU64, viewOf, writeBytes, writeU16, writeU32, writeU64 } from '../../src/base/bytes.ts';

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

test('a view is a Buffer over the same memory, and never exceeds its source', () => {
  const bytes = Buffer.from('0123456789').subarray(2, 8);
  const view = viewOf(bytes, 1, 4);
  expect(Buffer.isBuffer(view)).toBe(true);
  expect(view.toString()).toBe('345');
  view[0] = 0x78;
  expect(bytes.toString()).toBe('2x4567');
  expect(viewOf(bytes, 6, 6)).toHaveLength(0);
  for (const [from, to] of [
    [0, 7],
    [-1, 2],
    [3, 2],
    [7, 7],
    [0, NaN],
  ] as const) {
    expect(() => viewOf(bytes, from, to), `${from} to ${to}`).toThrow(RangeError);
  }
});

test('bytes are copied only if all of them fit', () => {
  const bytes = Buffer.from('abcdef');
  writeBytes(bytes, Buffer.from('XY'), 4);
  expect(bytes.toString()).toBe('abcdXY');
  expect(() => writeBytes(bytes, Buffer.from('12'), 5)).toThrow(RangeError);
  expect(bytes.toString()).toBe('abcdXY');
});

test.each([
  ['missing', undefined],
  ['different', Uint8Array],
])("makes views when Node's internal Buffer class is %s", async (name, value) => {
  const original = Object.getOwnPropertyDescriptor(Buffer, Symbol.species)!;
  onTestFinished(() => void Object.defineProperty(Buffer, Symbol.species, original));
  Object.defineProperty(Buffer, Symbol.species, { value });
  // The query makes the module load again.
  const path = `../../src/base/bytes.ts?${name}`;
  const reloaded = (await import(path)) as typeof import('../../src/base/bytes.ts');
  const bytes = Buffer.from('abcd');
  const view = reloaded.viewOf(bytes, 1, 3);
  bytes.write('X', 1);
  expect(view.toString()).toBe('Xc');
});
