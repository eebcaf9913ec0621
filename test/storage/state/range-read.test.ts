/** Range reads over durable and staged values. */
import { beforeEach, describe, expect, test } from 'vitest';
import type { StateWrite } from '../../../src/core/kv/types.ts';
import type { ValuePage, ValueRange } from '../../../src/core/ports/storage.ts';
import { openMemoryStorage, type MemoryStorage } from '../../tools/simulator/memory-storage.ts';
import {
  append,
  bytes,
  del,
  entries,
  hardState,
  logWrite,
  p1,
  p2,
  put,
  record,
  settled,
  stateOf,
} from '../building.ts';
import { testConfig } from '../config.ts';

let storage: MemoryStorage;
const all: ValueRange = {
  from: bytes(''),
  to: undefined,
  reverse: false,
  limit: 1000,
  bytesMax: 1e9,
  keysOnly: false,
  expiredBy: 0,
  expiredMax: 100,
};

/** Durable: b, d, f. Staged: c put, d overwritten, f deleted, g put. */
beforeEach(async () => {
  storage = await openMemoryStorage({ automatic: true, config: testConfig });
  await append(storage, logWrite(p1, { hardState: hardState(1), entries: entries(1, 9, 1) }));
  await append(storage, logWrite(p2, { hardState: hardState(1), entries: entries(1, 9, 1) }));
  const before = { b: 'b1', d: 'd1', f: 'f1' };
  const writes = Object.entries(before).map(([key, value]) => put(key, value));
  storage.stageState(p1, writes, stateOf(before, 1));
  storage.stageState(p2, [put('a', 'of another'), put('z', 'of another')], stateOf({ a: '', z: '' }, 1));
  await settled(storage);
  const staged = [put('g', 'g2'), put('d', 'd2'), del('f'), put('c', 'c2')];
  storage.stageState(p1, staged, stateOf({ b: 'b1', c: 'c2', d: 'd2', g: 'g2' }, 2));
});

function shown({ values, moreAfter }: ValuePage): string {
  const pairs = values.map(({ record }) => Buffer.from(record.value).toString());
  return `${pairs.join(' ')}${moreAfter === undefined ? '' : ' …'}`;
}

async function read(range: Partial<ValueRange> = {}): Promise<string> {
  return shown(await storage.values(p1, { ...all, ...range }));
}

describe('a range', () => {
  test.each([
    ['listed', { keysOnly: true }, 0, false],
    ['expired', { expiredBy: 5 }, 5, false],
    ['deleted', {}, 0, true],
  ])('reads a bounded number of bytes of %s keys', async (_, range, expiresAt, isDeleted) => {
    const keys = Array.from({ length: 10 }, (_, digit) => String(digit));
    const value = Buffer.alloc(1024 * 1024);
    const puts = keys.map((key): StateWrite => {
      return { type: 'put', key: bytes(key), record: { ...record('v'), value, expiresAt }, expiresBefore: 0 };
    });
    storage.stageState(p2, puts, stateOf({}, 2));
    await settled(storage);
    const deletes = keys.map((key) => del(key));
    if (isDeleted) storage.stageState(p2, deletes, stateOf({}, 3));
    const { moreAfter } = await storage.values(p2, { ...all, bytesMax: 1000, ...range });
    expect(['3', '4']).toContain(String(moreAfter));
  });

  test('of folders in reverse ends if its lowest value is larger than a page', async () => {
    const folding = { delimiter: bytes('/'), prefixBytes: 0 };
    const page = await storage.values(p2, { ...all, folding, reverse: true, keysOnly: true, bytesMax: 5 });
    expect(page.values.map(({ key }) => Buffer.from(key).toString())).toEqual(['z', 'a']);
  });

  test('that is only counted ends once it has read a few large values', async () => {
    const large = ['1', '2', '3', '4'].map((key) => put(key, 'v'.repeat(3 << 20)));
    storage.stageState(p1, large, stateOf({}, 3));
    const range = { ...all, from: bytes('0'), keysOnly: true, countOnly: true };
    expect((await storage.values(p1, range)).moreAfter).toEqual(bytes('2'));
  });

  test('returns staged values in place of durable ones, in key order', async () => {
    expect(await read()).toBe('b1 c2 d2 g2');
    expect(await read({ reverse: true })).toBe('g2 d2 c2 b1');
    await settled(storage);
    expect(await read()).toBe('b1 c2 d2 g2');
    expect(await read({ reverse: true })).toBe('g2 d2 c2 b1');
  });

  test('includes its start and excludes its end, in both directions', async () => {
    for (const reverse of [false, true]) {
      const turned = (text: string): string => (reverse ? text.split(' ').reverse().join(' ') : text);
      expect(await read({ from: bytes('c'), to: bytes('g'), reverse })).toBe(turned('c2 d2'));
      expect(await read({ from: bytes('bb'), to: bytes('ga'), reverse })).toBe(turned('c2 d2 g2'));
      expect(await read({ from: bytes('e'), to: bytes('g'), reverse })).toBe('');
      expect(await read({ to: bytes('b'), reverse })).toBe('');
    }
  });

  test('stops at the limit and reports whether there are more', async () => {
    expect(await read({ limit: 2 })).toBe('b1 c2 …');
    expect(await read({ limit: 3, reverse: true })).toBe('g2 d2 c2 …');
    expect(await read({ limit: 4 })).toBe('b1 c2 d2 g2');
    // The remaining keys are deleted, so the range ends here.
    expect(await read({ limit: 2, to: bytes('d') })).toBe('b1 c2');
    expect(await read({ limit: 1, from: bytes('d'), to: bytes('g') })).toBe('d2');
  });

  test('stops at the byte limit, but returns at least one value', async () => {
    expect(await read({ bytesMax: 6 })).toBe('b1 c2 …');
    expect(await read({ bytesMax: 8 })).toBe('b1 c2 …');
    expect(await read({ bytesMax: 9 })).toBe('b1 c2 d2 …');
    expect(await read({ bytesMax: 1 })).toBe('b1 …');
  });

  test('shows one moment, whatever is written while it is read', async () => {
    const page = storage.values(p1, all);
    storage.stageState(p1, [del('b'), put('a', 'later'), put('g', 'later')], stateOf({}, 3));
    await settled(storage);
    expect(shown(await page)).toBe('b1 c2 d2 g2');
    expect(await read()).toBe('later c2 d2 later');
  });

  test('is ordered by bytes', async () => {
    const keys = ['00', '0000', '7f', '80', 'c3a4', 'ff', 'ff00'].map((hex) => Buffer.from(hex, 'hex'));
    const writes = keys.map((key) => ({ ...put('', key.toString('hex')), key }));
    storage.stageState(p1, writes, stateOf({}, 3));
    const order = '00 0000 b1 c2 d2 g2 7f 80 c3a4 ff ff00';
    expect(await read()).toBe(order);
    await settled(storage);
    expect(await read()).toBe(order);
  });

  test('omits values and does not count their bytes in a keys-only read', async () => {
    const { values, moreAfter } = await storage.values(p1, { ...all, keysOnly: true, bytesMax: 3 });
    expect(values.map(({ key, record }) => `${String(key)}=${String(record.value)} ${record.value.length}`)).toEqual([
      'b= 0',
      'c= 0',
      'd= 0',
    ]);
    expect(String(moreAfter)).toBe('d');
  });

  test('lists expired keys separately, up to their own limit', async () => {
    const due = (key: string, expiresAt: number): StateWrite => ({
      type: 'put',
      key: bytes(key),
      record: { ...record('with an end'), expiresAt },
      expiresBefore: 0,
    });
    storage.stageState(p1, [due('c', 100), due('d', 101), due('e', 99), due('h', 98)], stateOf({}, 3));
    const page = async (range: Partial<ValueRange>): Promise<string> => {
      const { values, expired: named, moreAfter } = await storage.values(p1, { ...all, ...range });
      const keys = (list: readonly { readonly key: Uint8Array }[]): string =>
        list.map(({ key }) => String(key)).join('');
      return `${keys(values)} due ${keys(named)} ${moreAfter === undefined ? '' : `… ${String(moreAfter)}`}`.trim();
    };
    expect(await page({ expiredBy: 0 })).toBe('bcdegh due');
    expect(await page({ expiredBy: 100 })).toBe('bdg due ceh');
    expect(await page({ expiredBy: 100, expiredMax: 2 })).toBe('bdg due ce … g');
    expect(await page({ expiredBy: 100, endsAtExpiryAfter: 0 })).toBe('b due c … c');
    expect(await page({ expiredBy: 100, limit: 1 })).toBe('b due c … c');
    expect(await page({ expiredBy: 100, expiredMax: 1, reverse: true })).toBe('g due h … g');
    expect(await page({ expiredBy: 1000, expiredMax: 2, from: bytes('c'), to: bytes('i') })).toBe('due cd … d');
  });
});
