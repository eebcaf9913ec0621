import { crc32 } from 'node:zlib';
import { expect, test } from 'vitest';
import { blockBytes, endOfFrames, frameHeaderBytes, framesOf, sealFrame } from '../../../src/storage/wal/frames.ts';

/** With this salt, an all-zero header has the checksum 0. Found by running the CRC backwards, byte by byte. */
function saltOfZeros(): number {
  const table = Array.from({ length: 256 }, (_, byte) => (crc32(Buffer.of(byte)) ^ crc32(Buffer.of(0))) >>> 0);
  let state = 0xffff_ffff;
  for (let byte = 4; byte < frameHeaderBytes; byte += 1) {
    const index = table.findIndex((entry) => entry >>> 24 === state >>> 24);
    state = (((state ^ (table[index] ?? 0)) << 8) | index) >>> 0;
  }
  return ~state >>> 0;
}

test('preallocated space is not a frame, whatever the salt', () => {
  const salt = saltOfZeros();
  expect(crc32(Buffer.alloc(frameHeaderBytes - 4), salt)).toBe(0);
  const bytes = Buffer.alloc(4 * blockBytes);
  expect([...framesOf(bytes, salt)]).toEqual([]);
  sealFrame(bytes, { at: 0, recordBytes: 10, salt }, { number: 7, oldestSegment: 1 });
  expect([...framesOf(bytes, salt)].map(({ number }) => number)).toEqual([7]);
  expect(endOfFrames(bytes, salt)).toBe(blockBytes);
});

test("a recycled file's old content is not a frame, even with the same salt", () => {
  const bytes = Buffer.alloc(3 * blockBytes);
  for (const [block, number] of [8, 4, 5].entries()) {
    sealFrame(bytes, { at: block * blockBytes, recordBytes: 10, salt: 3 }, { number, oldestSegment: 1 });
  }
  expect([...framesOf(bytes, 3)].map(({ number }) => number)).toEqual([8]);
});
