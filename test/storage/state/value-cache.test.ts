import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { ValueRecord } from '../../../src/core/kv/types.ts';
import { ValueCache } from '../../../src/storage/state/value-cache.ts';

const key = Buffer.from('key');

function record(revision: number, value: string | Buffer, contentType = ''): ValueRecord {
  return { value: Buffer.from(value), contentType, revision, generation: 3, expiresAt: 5 };
}

function headerOf({ value, revision, generation, expiresAt }: ValueRecord) {
  return { valueBytes: value.length, revision, generation, expiresAt };
}

test('returns only the record that matches the header', () => {
  const cache = new ValueCache(4096);
  const seventh = record(7, 'seven', 'text/plain');
  cache.put(1, key, seventh);
  expect(cache.get(1, key, headerOf(seventh))).toEqual(seventh);
  expect(cache.get(1, key, headerOf(record(8, 'eight')))).toBeUndefined();
  expect(cache.get(2, key, headerOf(seventh))).toBeUndefined();
  expect(cache.get(1, Buffer.from('kex'), headerOf(seventh))).toBeUndefined();
});

test('returns a copy that later values do not change', () => {
  const cache = new ValueCache(1024);
  const first = record(1, 'first');
  cache.put(1, key, first);
  const given = cache.get(1, key, headerOf(first));
  for (let i = 0; i < 1000; i += 1) cache.put(1, Buffer.from(`other-${i}`), record(1, Buffer.alloc(50, i)));
  expect(given).toEqual(first);
});

test('an oversized value is not cached and evicts nothing', () => {
  const cache = new ValueCache(1024, 100);
  const [short, long] = [record(1, 'short'), record(1, Buffer.alloc(101))];
  cache.put(1, key, short);
  cache.put(1, Buffer.from('long'), long);
  expect(cache.get(1, Buffer.from('long'), headerOf(long))).toBeUndefined();
  expect(cache.get(1, key, headerOf(short))).toEqual(short);
});

test('a cache of size 0 holds nothing', () => {
  const cache = new ValueCache(0);
  const one = record(1, 'x');
  cache.put(1, key, one);
  expect(cache.get(1, key, headerOf(one))).toBeUndefined();
});

test('over many wraparounds, a hit is always the value put for that key and revision', async () => {
  const step = fc.record({
    isPut: fc.boolean(),
    group: fc.integer({ min: 1, max: 2 }),
    bytes: fc.uint8Array({ minLength: 1, maxLength: 2, max: 1 }),
    revision: fc.integer({ min: 1, max: 2 }),
    length: fc.integer({ min: 0, max: 120 }),
    contentType: fc.constantFrom('', 'a/b', 'text/ü'),
  });
  let found = 0;
  await fc.assert(
    fc.property(fc.array(step, { minLength: 100, maxLength: 200 }), (steps) => {
      const cache = new ValueCache(1000);
      const put = new Map<string, ValueRecord>();
      for (const [i, { isPut, group, bytes, revision, length, contentType }] of steps.entries()) {
        const name = `${group} ${Buffer.from(bytes).toString('hex')} ${revision}`;
        const before = put.get(name);
        if (isPut) {
          const one = record(revision, Buffer.alloc(length, i), contentType);
          cache.put(group, bytes, one);
          put.set(name, one);
        } else if (before !== undefined) {
          const given = cache.get(group, bytes, headerOf(before));
          if (given === undefined) continue;
          found += 1;
          expect(given).toEqual(before);
        }
      }
    }),
  );
  expect(found).toBeGreaterThan(100);
});

test('keeps nearly all of the keys that fit, also while one of them is rewritten', () => {
  const cache = new ValueCache(1024 * 1024);
  const keys = Array.from({ length: 1500 }, (_, number) => Buffer.from(`key/${number}`));
  const first = record(1, 'v');
  for (const one of keys) cache.put(1, one, first);
  for (const one of keys.slice(500)) for (const revision of [2, 3]) cache.put(1, one, record(revision, 'v'));
  const kept = keys.slice(0, 500).filter((one) => cache.has(1, one, headerOf(first)));
  expect(kept.length).toBeGreaterThan(460);
});

test('keys that share their slots stay apart, and so do revisions that differ only in their high bits', () => {
  const cache = new ValueCache(256);
  const one = record(7, 'seven');
  cache.put(1, key, one);
  expect(
    ['xey', 'kxy', 'kex', 'ke', 'keys'].filter((other) => cache.has(1, Buffer.from(other), headerOf(one))),
  ).toEqual([]);
  expect([7, 7 + 2 ** 32].map((revision) => cache.has(1, key, { ...headerOf(one), revision }))).toEqual([true, false]);
});
