/** The binary form of a scan page: its bytes, and what its parser does with any input. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { decodeBinaryPage, encodeBinaryPage } from '../../src/api/binary-page.ts';

const runs = { numRuns: 300 };
const bytes = fc.uint8Array({ maxLength: 20 }).map((array) => Buffer.from(array));
const item = fc.record(
  {
    key: bytes,
    value: bytes,
    contentType: fc.string({ unit: 'grapheme' }),
    generation: fc.nat(0xffff_ffff),
    revision: fc.maxSafeNat(),
    expiresAtMs: fc.maxSafeNat(),
    ttlMs: fc.maxSafeNat(),
    leased: fc.boolean(),
  },
  { noNullPrototype: true },
);
const fields = fc.record({ cursor: fc.string(), mark: fc.string() }, { requiredKeys: [] });
const page = fc.record({ fields, items: fc.array(item, { maxLength: 4 }) });
const encoded = page.map((one) => encodeBinaryPage(one.fields, one.items));

test('a page has the documented bytes', () => {
  const numbers = { generation: 1, revision: 2, expiresAtMs: 3, ttlMs: 4, leased: true };
  const body = encodeBinaryPage({}, [
    { key: Buffer.from('k'), value: Buffer.from('vv'), contentType: 'a/b', ...numbers },
  ]);
  const head = '00000001 00000002 00000003 00000001 0000000000000002 0000000000000003 0000000000000004 01';
  expect(body.toString('hex')).toBe(`00000002 7b7d 00000001 ${head} 6b 7676 612f62`.replaceAll(' ', ''));
});

test('a page decodes to what was encoded', async () => {
  const check = fc.property(page, (one) => {
    expect(decodeBinaryPage(encodeBinaryPage(one.fields, one.items))).toEqual(one);
  });
  await fc.assert(check, runs);
});

test('a page that is cut short or extended is refused, whatever follows it in memory', async () => {
  const check = fc.property(encoded, fc.nat(), (body, length) => {
    expect(decodeBinaryPage(body.subarray(0, length % body.length))).toBeUndefined();
    expect(decodeBinaryPage(Buffer.concat([body, Buffer.of(0)]))).toBeUndefined();
  });
  await fc.assert(check, runs);
});

test('a corrupt page is refused, or yields only bytes of its own', async () => {
  const check = fc.property(encoded, fc.nat(), fc.nat(255), (body, at, byte) => {
    body[at % body.length] = byte;
    for (const { key, value } of decodeBinaryPage(body)?.items ?? []) {
      expect(key.byteOffset).toBeGreaterThan(body.byteOffset);
      expect(value.byteOffset + value.length).toBeLessThanOrEqual(body.byteOffset + body.length);
    }
  });
  await fc.assert(check, { ...runs, numRuns: 3000 });
});
