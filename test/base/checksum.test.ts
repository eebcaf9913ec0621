import { crc32 as zlibCrc32 } from 'node:zlib';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { crc32 } from '../../src/base/checksum.ts';

test("equals zlib's for views of any size, also when it continues a checksum", async () => {
  const memory = Buffer.from(Array.from({ length: 5000 }, (_, at) => (at * at) % 251));
  await fc.assert(
    fc.property(fc.nat(99), fc.nat(4000), fc.integer({ min: 0, max: 2 ** 32 - 1 }), (from, length, previous) => {
      const bytes = memory.subarray(from, from + length);
      expect([crc32(bytes), crc32(bytes, previous)]).toEqual([zlibCrc32(bytes), zlibCrc32(bytes, previous)]);
    }),
  );
});

test('no bytes leave a checksum unchanged, also those of an empty buffer', () => {
  expect(crc32(Buffer.alloc(0).subarray(0, 1), 7)).toBe(7);
});
