/** Range reads through the key index, compared with reads that scan the database. */
import * as fc from 'fast-check';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import type { ValuePage } from '../../../src/core/ports/storage.ts';
import { valueKey } from '../../../src/storage/format/keys.ts';
import { p1, record } from '../building.ts';
import { between, bytes, Group, groupWith, keysOf, numbered, prefetcher } from './listed-group.ts';

test('every read equals a scan, whatever happens while it and the loads of the index are in flight', async () => {
  const key = fc.string({ unit: fc.constantFrom('\0', '/', 'a', '\xff'), minLength: 1, maxLength: 3 });
  const keys = fc.array(key, { maxLength: 6 });
  const range = fc.record({
    from: fc.oneof(key, fc.constant('')).map(bytes),
    to: fc.option(key.map(bytes), { nil: undefined }),
    reverse: fc.boolean(),
    limit: fc.constantFrom(1, 3, 35, 100),
    bytesMax: fc.constantFrom(5, 1000),
    keysOnly: fc.boolean(),
    expiredBy: fc.constantFrom(0, 10),
    expiredMax: fc.constantFrom(1, 100),
    folding: fc.option(fc.constant({ delimiter: bytes('/'), prefixBytes: 0 }), { nil: undefined, freq: 2 }),
  });
  const step = fc.oneof(
    { weight: 8, arbitrary: fc.record({ read: range }) },
    { weight: 5, arbitrary: fc.record({ put: keys, expiresAt: fc.constantFrom(0, 0, 5) }) },
    { weight: 3, arbitrary: fc.record({ remove: keys }) },
    { weight: 3, arbitrary: fc.record({ flush: fc.nat(12) }) },
    { weight: 5, arbitrary: fc.record({ settle: fc.constant(true) }) },
    { weight: 1, arbitrary: fc.record({ install: keys }) },
  );
  const sizes = fc.record({
    indexBytes: fc.constantFrom(900, 2000, 1 << 20),
    headerBytes: fc.constantFrom(0, 1 << 14),
    valueBytes: fc.constantFrom(0, 1 << 14),
    // Enough for pages that the index adopts.
    first: fc.oneof(fc.constant([]), fc.array(key, { minLength: 200, maxLength: 200 })),
  });
  let [reads, unscanned] = [0, 0];
  const property = fc.property(sizes, fc.array(step, { minLength: 60, maxLength: 120 }), async (size, steps) => {
    const group = new Group(size);
    group.put(size.first);
    const pairs: Promise<ValuePage[]>[] = [];
    for (const one of steps) {
      if ('read' in one) {
        const before = group.opened;
        const reading = group.read(one.read);
        if (group.opened === before) unscanned += 1;
        pairs.push(Promise.all([reading, group.scan(one.read)]));
      } else if ('put' in one) group.put(one.put, one);
      else if ('remove' in one) group.delete(one.remove);
      else if ('flush' in one) await group.flush(one.flush);
      else if ('install' in one) await group.install(one.install);
      else await Promise.all(pairs);
      expect(group.budget.bytes).toBeLessThanOrEqual(size.indexBytes);
    }
    for (const [read, scanned] of await Promise.all(pairs)) expect(read).toEqual(scanned);
    reads += pairs.length;
    await group.install([]);
    expect(group.budget.bytes).toBe(0);
  });
  await fc.assert(property, { numRuns: 80, endOnFailure: true });
  expect(unscanned / reads).toBeGreaterThan(0.3);
});

describe('a range that has been listed twice', () => {
  test.each([false, true])('needs no scan, and shows later writes (reverse: %s)', async (reverse) => {
    const group = await groupWith(['a/1', 'b/1', 'b/2', 'c/1']);
    const range = { ...between('b/', 'b0'), reverse };
    await group.warm(range);
    group.put(['b/3']);
    group.delete(['b/1']);
    await group.flush();
    expect(await group.scans(range)).toBe(false);
    expect(keysOf(await group.read(range)).sort()).toEqual(['b/2', 'b/3']);
  });

  test('is listed by folders without a scan', async () => {
    const group = await groupWith([...numbered('a/', 100), 'b', ...numbered('c/', 100)]);
    const range = { folding: { delimiter: bytes('/'), prefixBytes: 0 } };
    await group.warm(range);
    expect(await group.scans(range)).toBe(false);
    expect(keysOf(await group.read(range))).toEqual(['a/0000', 'b', 'c/0000']);
  });

  test('reads nothing at all if it is empty', async () => {
    const group = await groupWith(['a', 'c']);
    await group.warm(between('b', 'bb'));
    const gets = vi.spyOn(group.database, 'get');
    expect(await group.scans(between('b', 'bb'))).toBe(false);
    expect(gets).not.toHaveBeenCalled();
  });

  test('reports a key that the database has lost', async () => {
    const group = await groupWith(['a', 'b']);
    await group.warm();
    const batch = group.database.batch();
    batch.delete(valueKey(p1, 0, bytes('a')));
    await batch.write();
    await expect(group.read()).rejects.toThrow(/a read found the key absent/);
  });

  test.each([
    ['many keys', 200, 1, 128],
    ['large values', 4, 100_000, 2],
  ])('leaves %s to a scan, which does not block the event loop', async (_, count, valueBytes, getsMax) => {
    const group = new Group();
    await group.warm();
    group.put(numbered('k', count), { value: 'v'.repeat(valueBytes) });
    await group.flush();
    const gets = vi.spyOn(group.database, 'get');
    expect(keysOf(await group.read())).toEqual(numbered('k', count));
    expect(gets).toHaveBeenCalledTimes(getsMax);
  });

  test('caches the values of a scan for cold keys, but never serves one that was overwritten meanwhile', async () => {
    const group = new Group({ valueBytes: 1 << 20 });
    await group.warm();
    group.put(['a', 'b'], { value: 'old' });
    await group.flush();
    const isCold = vi.spyOn(prefetcher, 'isCold').mockImplementation((_, read) => !!group.values.uncachedKey(read));
    onTestFinished(() => isCold.mockRestore());
    const [before, listed] = [group.opened, group.read()];
    group.put(['b'], { value: 'new' });
    await listed;
    const values = (await group.read()).values.map((one) => String(one.record.value));
    expect([values, group.opened - before]).toEqual([['old', 'new'], 1]);
  });

  test('does not cache the values of a scan for the state that has replaced its own', async () => {
    const group = new Group({ valueBytes: 1 << 20 });
    await group.warm();
    group.put(['a'], { value: 'old' });
    await group.flush();
    const isCold = vi.spyOn(prefetcher, 'isCold').mockReturnValue(true);
    onTestFinished(() => isCold.mockRestore());
    const listed = group.read();
    group.values.install(1);
    await listed;
    // The new state has another value under the same revision.
    group.values.stage(2, { type: 'put', key: bytes('a'), record: record('new', 1), expiresBefore: 0 });
    expect(group.values.get(bytes('a'))?.value).toEqual(bytes('new'));
  });
});

describe('a long page', () => {
  const keys = numbered('k', 700);
  const cachingGroup = (indexBytes = 1 << 20) => groupWith(keys, { indexBytes, valueBytes: 1 << 20 });

  test.each([false, true])('is read from the database only once (reverse: %s)', async (reverse) => {
    const group = await cachingGroup();
    const gets = vi.spyOn(group.database, 'get');
    await group.read({ reverse, limit: 600 });
    const page = await group.read({ reverse, limit: 599 });
    expect([group.opened, gets.mock.calls.length]).toEqual([1, 0]);
    expect(page).toEqual(await group.scan({ reverse, limit: 599 }));
    expect(keysOf(await group.read())).toEqual(keys);
  });

  test('enters the index with the writes that it has missed', async () => {
    const group = await cachingGroup();
    const reading = group.read();
    group.put(['k0001', 'k0300+'], { value: 'w' });
    group.delete(['k0002']);
    await reading;
    expect(await group.scans()).toBe(false);
    expect(await group.read()).toEqual(await group.scan({}));
  });

  test('covers only the gaps, if pages overlap', async () => {
    const [group, single] = [await cachingGroup(), await cachingGroup()];
    await Promise.all([group.read(between('k0100', 'k0200')), group.read(), group.read()]);
    await single.read();
    expect(group.budget.bytes).toBeLessThan(1.1 * single.budget.bytes);
    group.delete(['k0150']);
    expect(keysOf(await group.read())).toEqual(keys.toSpliced(150, 1));
  });

  test.each([
    ['expired keys', { expiredBy: 10 }],
    ['the keys of a folder', { folding: { delimiter: bytes('/'), prefixBytes: 0 } }],
    ['the keys that a split has moved', { hashMax: 2 ** 31 }],
    ['values', { keysOnly: true }],
    ['all but the sizes of values', { sizesOnly: true as const }],
  ])('that omits %s does not hide them from later reads', async (_, range) => {
    const group = await cachingGroup();
    group.put(['a/1', 'a/2'], { expiresAt: 5 });
    await group.flush();
    await group.read(range);
    expect(await group.read()).toEqual(await group.scan({}));
  });

  test('must be listed again once the index is half full', async () => {
    const group = await cachingGroup(16_000);
    const parts = [0, 1, 2, 3].map((part) => between(keys[80 * part]!, keys[80 * (part + 1)]!));
    // Without this, the parts would count as repeated listings of one region.
    vi.spyOn(group.values.keys.spans, 'spanOf').mockImplementation((from) => ({ from }) as never);
    for (const part of parts) await group.read(part);
    const scans = [];
    for (const part of [...parts, parts[3]]) scans.push(await group.scans(part));
    expect(scans).toEqual([false, false, false, true, false]);
  });

  test('refills the value cache with one scan, if only its keys are in the index', async () => {
    const group = await cachingGroup();
    await group.read({ keysOnly: true });
    expect([await group.scans(), await group.scans()]).toEqual([true, false]);
  });
});

describe('the memory of the index', () => {
  test('is not used by writes, or by a single short listing', async () => {
    const group = await groupWith(numbered('k', 10));
    await group.read();
    expect(group.budget.bytes).toBe(0);
  });

  test('is released when writes outgrow a listed range', async () => {
    const group = new Group();
    await group.warm();
    group.put(numbered('k', 512));
    expect(group.budget.bytes).toBeGreaterThan(512 * 5);
    group.put(['l']);
    expect(group.budget.bytes).toBe(0);
  });

  test.each([false, true])('covers a long range part by part (reverse: %s)', async (reverse) => {
    const keys = numbered('k', 600);
    const group = await groupWith(keys);
    const tenAt = (at: number) => ({ ...between(keys[at]!, `${keys[at + 9]}\0`), reverse });
    const starts = Array.from({ length: 60 }, (_, part) => 10 * (reverse ? 59 - part : part));
    for (const at of starts) await group.warm(tenAt(at));
    // Two misses and a load for each of three spans.
    expect(group.scanned).toHaveBeenCalledTimes(3 * 3);
    for (const at of starts) expect(keysOf(await group.read(tenAt(at))).sort()).toEqual(keys.slice(at, at + 10));
  });
});
