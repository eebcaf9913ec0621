/** The header cache always agrees with the database, and stays within its size. */
import * as fc from 'fast-check';
import { expect, onTestFinished, test, vi } from 'vitest';
import { revisionOf as revisionAt } from '../../../src/core/kv/revision.ts';
import { bucketBytes, HeaderCache, type CachedHeader } from '../../../src/storage/state/header-cache.ts';
import { KeyedHash } from '../../../src/storage/state/keyed-hash.ts';

const header = (revision: number) => ({ valueBytes: 3, revision, generation: 1, expiresAt: 0 });
const bytes = (text: string): Buffer => Buffer.from(text);
const secret = [3, 4] as const;

function cacheOf(buckets: number): HeaderCache {
  return new HeaderCache(buckets * (bucketBytes + 1), secret);
}

/** Puts `count` keys. */
function crowd(cache: HeaderCache, group: number, count: number): void {
  for (let i = 0; i < count; i += 1) cache.put(group, bytes(`other-${i}`), header(i + 1));
}

function revisionOf(known: CachedHeader | undefined): number | undefined {
  return known === 'absent' ? 0 : known?.revision;
}

test('returns every field as it was put, and remembers absent keys', () => {
  const cache = cacheOf(64);
  const group = cache.newGroup(false);
  const large = {
    valueBytes: 2 ** 24 - 1,
    revision: 2 ** 48 - 1,
    generation: 2 ** 32 - 1,
    expiresAt: 2 ** 48 - 2 ** 32 - 1,
  };
  cache.put(group, bytes('a'), large);
  cache.put(group, bytes('b'), 'absent');
  expect(cache.get(group, bytes('a'))).toEqual(large);
  expect(cache.get(group, bytes('b'))).toBe('absent');
  expect(cache.get(group, bytes('c'))).toBeUndefined();
  cache.put(group, bytes('a'), header(7));
  expect(cache.get(group, bytes('a'))).toEqual(header(7));
});

test.each([
  ['value', { valueBytes: 2 ** 24 }],
  ['revision', { revision: 2 ** 48 }],
  ['due time', { expiresAt: 2 ** 48 }],
])('a %s too large for its field makes the key unknown until the next write', (_, change) => {
  const cache = cacheOf(64);
  const group = cache.newGroup(true);
  cache.put(group, bytes('a'), header(1));
  cache.put(group, bytes('a'), { ...header(2), ...change });
  expect(cache.get(group, bytes('a'))).toBeUndefined();
  cache.put(group, bytes('a'), header(3));
  expect(cache.get(group, bytes('a'))).toEqual(header(3));
});

test.each([16, 17, 512])('keys of generation %i, which a restore can choose, are found', (generation) => {
  const cache = cacheOf(64);
  const group = cache.newGroup(false);
  for (const index of [1, 2 ** 44 - 1]) {
    const known = { ...header(revisionAt(generation, index)), generation };
    cache.put(group, bytes('a'), known);
    expect(cache.get(group, bytes('a'))).toEqual(known);
  }
});

test('keys beyond the limit of distinct generations are unknown', () => {
  const cache = cacheOf(64);
  const group = cache.newGroup(true);
  for (let generation = 1; generation <= 256; generation += 1) {
    const known = { ...header(1), generation };
    cache.put(group, bytes('a'), known);
    expect(cache.get(group, bytes('a'))).toEqual(generation === 256 ? undefined : known);
  }
});

test.each(['first', 'second', 'third'] as const)('keys whose hashes differ only in the %s word stay apart', (word) => {
  const compute = vi.spyOn(KeyedHash.prototype, 'compute').mockImplementation(function (this: KeyedHash, _group, key) {
    Object.assign(this, { first: 9, second: 9, third: 9, [word]: key.length });
  });
  onTestFinished(() => compute.mockRestore());
  const cache = cacheOf(1);
  const group = cache.newGroup(true);
  cache.put(group, bytes('a'), header(1));
  expect(cache.get(group, bytes('bb'))).toBe('absent');
});

test('an evicted key does not count as absent, whichever of its two buckets held it', () => {
  const cache = cacheOf(8);
  const group = cache.newGroup(true);
  const keys = Array.from({ length: 150 }, (_, number) => `key ${number}`);
  for (const [at, key] of keys.entries()) {
    cache.put(group, bytes(key), header(1));
    expect(keys.slice(0, at).filter((earlier) => cache.get(group, bytes(earlier)) === 'absent')).toEqual([]);
  }
});

test('a new cache id sees no entries of its predecessor or of other groups', () => {
  const cache = cacheOf(64);
  const [one, other] = [cache.newGroup(false), cache.newGroup(false)];
  cache.put(one, bytes('a'), header(1));
  cache.put(other, bytes('a'), header(2));
  expect(cache.get(one, bytes('a'))).toEqual(header(1));
  expect(cache.get(other, bytes('a'))).toEqual(header(2));
  expect(cache.get(cache.newGroup(false), bytes('a'))).toBeUndefined();
});

const lengths = fc.constantFrom(1, 2, 3, 4, 5, 8, 40, 65_535);
const steps = fc.array(
  fc.record({
    group: fc.constantFrom(0, 1, 2),
    /** Few, so that they recur. */
    name: fc.integer({ min: 0, max: 100 }),
    length: fc.oneof({ weight: 5, arbitrary: fc.constant(8) }, lengths),
    /** The header to put, or undefined for a lookup. */
    known: fc.option(fc.constantFrom<CachedHeader>('absent', header(1), { ...header(2), expiresAt: 7 }), {
      nil: undefined,
    }),
  }),
  { minLength: 100, maxLength: 1000 },
);

test('under eviction and growth, a hit is the last put and an absent key was never put', async () => {
  const seen = { found: 0, forgotten: 0, absent: 0 };
  const holds = fc.property(fc.constantFrom(0, 1, 2, 5, 16, 40, 1000), steps, (buckets, all) => {
    const cache = cacheOf(buckets);
    // The third group may have stored keys that the cache has never seen.
    for (const isEmpty of [true, true, false]) cache.newGroup(isEmpty);
    const model = new Map<string, CachedHeader>();
    for (const { group, name, length, known } of all) {
      // Keys differ in one byte, at varying positions.
      const key = Buffer.alloc(length);
      key[name % length] = name + 1;
      const inModel = `${group} ${key.toString('latin1')}`;
      const got = cache.get(group, key);
      const put = model.get(inModel);
      if (got !== undefined) expect(got).toEqual(put ?? (group === 2 ? undefined : 'absent'));
      if (put === undefined) seen.absent += got === 'absent' ? 1 : 0;
      else if (got === undefined) seen.forgotten += 1;
      else seen.found += 1;
      if (known === undefined) continue;
      cache.put(group, key, known);
      model.set(inModel, known);
    }
  });
  await fc.assert(holds, { numRuns: 300 });
  for (const count of Object.values(seen)) expect(count).toBeGreaterThan(1000);
});

test('a key evicted before the table grew does not count as absent', () => {
  const cache = cacheOf(64);
  const group = cache.newGroup(true);
  const hash = new KeyedHash(secret);
  // With 16 buckets, all these keys select the same two.
  const crowded = Array.from({ length: 10_000 }, (_, number) => bytes(`key ${number}`)).filter((key) => {
    hash.compute(group, key);
    return [hash.second, hash.third].every((word) => word < 2 ** 29);
  });
  for (const key of crowded.slice(0, 40)) cache.put(group, key, header(2));
  const gone = crowded.slice(0, 40).filter((key) => cache.get(group, key) === undefined);
  expect(gone.length).toBeGreaterThan(0);
  crowd(cache, group, 500);
  for (const key of gone) {
    expect(cache.get(group, key)).toBeUndefined();
  }
});

test('learning during writes never returns a stale header and never evicts', async () => {
  const seen = { learnt: 0, refused: 0, absent: 0, newer: 0 };
  const writes = fc.array(
    fc.record({
      name: fc.integer({ min: 0, max: 150 }),
      known: fc.constantFrom<CachedHeader>('absent', header(2), header(3)),
    }),
    { minLength: 100, maxLength: 200 },
  );
  const holds = fc.property(fc.constantFrom(1, 5, 8, 16, 40), writes, (buckets, all) => {
    const cache = cacheOf(buckets);
    const group = cache.newGroup(false);
    const model = new Map<number, CachedHeader>();
    const key = (name: number): Buffer => bytes(`key ${name}`);
    // Every second key was stored earlier. The scan inserts their current headers one at a time, between writes.
    let hadRoom = true;
    for (const [turn, { name, known }] of all.entries()) {
      cache.put(group, key(name), known);
      model.set(name, known);
      if (turn > 75 || !hadRoom) continue;
      const others = [...model.keys()].filter((one) => typeof cache.get(group, key(one)) === 'object');
      const current = model.get(2 * turn) ?? header(1);
      if (current !== 'absent') hadRoom = cache.learn(group, key(2 * turn), current);
      if (model.has(2 * turn)) seen.newer += 1;
      else if (hadRoom) model.set(2 * turn, header(1));
      seen[hadRoom ? 'learnt' : 'refused'] += 1;
      expect(others.filter((one) => revisionOf(cache.get(group, key(one))) !== revisionOf(model.get(one)))).toEqual([]);
    }
    if (hadRoom) cache.markComplete(group);
    const wrong: number[] = [];
    for (let name = 0; name <= 152; name += 1) {
      const got = cache.get(group, key(name));
      if (got === undefined) continue;
      if (revisionOf(got) !== revisionOf(model.get(name) ?? 'absent')) wrong.push(name);
      if (!model.has(name)) seen.absent += 1;
    }
    expect(wrong).toEqual([]);
  });
  await fc.assert(holds, { numRuns: 300 });
  for (const count of Object.values(seen)) expect(count).toBeGreaterThan(30);
});

test('during growth, stored keys are found and all others are absent', () => {
  const cache = cacheOf(16 * 1024);
  const group = cache.newGroup(true);
  const count = 100_000;
  let [known, absent, meanwhile] = [0, 0, 0];
  for (let i = 0; i < count; i += 1) {
    cache.put(group, bytes(`other-${i}`), header(i + 1));
    const earlier = Math.floor(i / 3);
    if (revisionOf(cache.get(group, bytes(`other-${earlier}`))) === earlier + 1) meanwhile += 1;
  }
  for (let i = 0; i < count; i += 1) {
    if (revisionOf(cache.get(group, bytes(`other-${i}`))) === i + 1) known += 1;
    if (cache.get(group, bytes(`none-${i}`)) === 'absent') absent += 1;
  }
  expect([known, absent, meanwhile]).toEqual([count, count, count]);
});

test('no key is evicted below 97% load, and few above it', () => {
  const cache = cacheOf(4096);
  const group = cache.newGroup(true);
  const [most, all] = [0.97, 1].map((share) => Math.floor(share * 4096 * 16)) as [number, number];
  const knownOf = (count: number): number => {
    let known = 0;
    for (let i = 0; i < count; i += 1) if (revisionOf(cache.get(group, bytes(`other-${i}`))) === i + 1) known += 1;
    return known;
  };
  crowd(cache, group, most);
  expect(knownOf(most)).toBe(most);
  for (let i = most; i < all; i += 1) cache.put(group, bytes(`other-${i}`), header(i + 1));
  expect(knownOf(all)).toBeGreaterThan(0.99 * all);
});

test('rewriting one key evicts nothing', () => {
  const cache = cacheOf(16);
  const group = cache.newGroup(false);
  cache.put(group, bytes('other'), header(1));
  for (let i = 1; i < 1000; i += 1) cache.put(group, bytes('hot'), header(i));
  expect(cache.get(group, bytes('other'))).toEqual(header(1));
});

test.each([true, false])('short-lived and missing names evict no live key (complete: %s)', (isComplete) => {
  const cache = cacheOf(256);
  const group = cache.newGroup(isComplete);
  crowd(cache, group, 3000);
  for (let i = 0; i < 50_000; i += 1) {
    cache.put(group, bytes(`job-${i}`), header(1));
    cache.put(group, bytes(`job-${i - 200}`), 'absent');
    cache.put(group, bytes(`missing-${i}`), 'absent');
  }
  for (let i = 0; i < 3000; i += 1) expect(revisionOf(cache.get(group, bytes(`other-${i}`)))).toBe(i + 1);
  expect(cache.get(group, bytes('new'))).toBe(isComplete ? 'absent' : undefined);
  expect(cache.keysIfOverflowed).toBeUndefined();
});
