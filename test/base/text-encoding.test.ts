import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { decodeStream, decodeText } from '../../src/base/text-encoding.ts';
import { encodings, refusedEncodings } from '../cli/encodings.ts';

it.each(encodings)('decodes a stream of %s in chunks of any size', async (_, encode) => {
  const property = fc.property(fc.json(), fc.integer({ min: 1, max: 5 }), async (json, size) => {
    const text = `["é😀", ${json}]`;
    const bytes = encode(text);
    const chunks = [];
    for (let at = 0; at < bytes.length; at += size) chunks.push(bytes.subarray(at, at + size));
    let decoded = '';
    for await (const part of decodeStream(chunks)) decoded += part;
    expect(decoded).toBe(text);
  });
  await fc.assert(property, { numRuns: 30 });
});

it.each(refusedEncodings.slice(1))('refuses ASCII in %s, although it is valid UTF-8', (_, encode) => {
  expect(() => decodeText(encode('{}'))).toThrow('byte order mark');
});

it.each(encodings)('refuses %s that ends within a character', (_, encode) => {
  expect(() => decodeText(encode('é').subarray(0, -1))).toThrow('byte order mark');
});
