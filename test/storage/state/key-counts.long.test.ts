/** Counts and listings of keys, compared with a model of the keys. */
import * as fc from 'fast-check';
import { describe, expect, test, vi } from 'vitest';
import { successor } from '../../../src/base/bytes.ts';
import { keyHash } from '../../../src/core/kv/key-hash.ts';
import type { ValuePage, ValueRange } from '../../../src/core/ports/storage.ts';
import { valueKey } from '../../../src/storage/format/keys.ts';
import { p1 } from '../building.ts';
import { between, bytes, groupWith, numbered, type Group } from './listed-group.ts';

const large = 'x'.repeat(30_000);
const counting = { keysOnly: true, countOnly: true } as const;
const totalOf = ({ counted = 0, values }: ValuePage): number => counted + values.length;
const spansOf = (group: Group): number => group.values.keys.spans.all.length;
const textOf = (key: Uint8Array): string => Buffer.from(key).toString('latin1');

/** Counts in steps, as a node does. `read` is the number of keys that the steps have read. */
async function count(group: Group, range: Partial<ValueRange> = {}) {
  const done = { keys: 0, read: 0, steps: 0 };
  const before = group.fetched.keys;
  for (let from: Uint8Array | undefined = range.from ?? bytes(''); from !== undefined; done.steps += 1) {
    const page: ValuePage = await group.read({ ...counting, ...range, from });
    done.keys += totalOf(page);
    done.read = group.fetched.keys - before;
    from = page.moreAfter && successor(page.moreAfter);
  }
  return done;
}

test('every step equals the model at its start, whatever happens while it is in flight', async () => {
  const names = numbered('k', 1800);
  const name = fc.constantFrom(...names.filter((_, at) => at % 37 === 0));
  const bound = fc.oneof(
    name,
    name.map((one) => `${one}\0`),
  );
  const run = fc.tuple(fc.nat(1799), fc.constantFrom(1, 1, 5, 300)).map(([at, size]) => names.slice(at, at + size));
  const range = fc.record({
    from: fc.oneof(fc.constant(''), bound),
    to: fc.option(bound, { nil: undefined, freq: 2 }),
    limit: fc.constantFrom(100, 1000),
    expiredBy: fc.constantFrom(0, 0, 5, 20),
    isLate: fc.constantFrom(false, false, false, true).map((isLate) => () => isLate),
    hashMax: fc.option(fc.constant(2 ** 31), { nil: undefined }).map((one) => (one ? undefined : 2 ** 31)),
  });
  const step = fc.oneof(
    { weight: 10, arbitrary: fc.record({ range }) },
    { weight: 3, arbitrary: fc.record({ again: fc.constant(true) }) },
    { weight: 3, arbitrary: fc.record({ pass: fc.constantFrom('warm' as const, 'divide' as const) }) },
    { weight: 3, arbitrary: fc.record({ list: range, reverse: fc.boolean() }) },
    { weight: 4, arbitrary: fc.record({ resume: fc.constant(true) }) },
    {
      weight: 5,
      arbitrary: fc.record({
        put: run,
        expiresAt: fc.constantFrom(0, 0, 0, 5, 10, 30),
        value: fc.constantFrom('v', 'v', 'v', large),
      }),
    },
    { weight: 3, arbitrary: fc.record({ remove: run }) },
    { weight: 2, arbitrary: fc.record({ flush: fc.nat(400) }) },
    { weight: 8, arbitrary: fc.record({ settle: fc.constant(true) }) },
    { weight: 1, arbitrary: fc.record({ install: run }) },
  );
  const sizes = fc.record({
    countBytes: fc.constantFrom(0, 1000, 1000, 1 << 20),
    headerBytes: fc.constantFrom(0, 1 << 14, 1 << 17, 1 << 17),
    isEmpty: fc.boolean(),
  });
  const fetched = { keys: 0, values: 0 };
  const property = fc.property(sizes, fc.array(step, { minLength: 50, maxLength: 70 }), async (size, steps) => {
    const group = await groupWith(names, size);
    let model = new Map(names.map((key) => [key, 0]));
    const checks: Promise<void>[] = [];
    type Asked = typeof range extends fc.Arbitrary<infer One> ? One : never;
    let unfinished: Asked | undefined;
    const check = async (asked: Asked): Promise<void> => {
      const { from, to, expiredBy, hashMax = Infinity } = asked;
      const live = [...model].flatMap(([key, expiresAt]) => {
        const isInRange = key >= from && (to === undefined || key < to) && keyHash(bytes(key)) <= hashMax;
        return isInRange && (expiresAt === 0 || expiresAt > expiredBy) ? key : [];
      });
      const page = await group.read({
        ...counting,
        ...asked,
        from: bytes(from),
        to: to === undefined ? to : bytes(to),
      });
      const last = page.moreAfter && textOf(page.moreAfter);
      expect(totalOf(page)).toBe(live.filter((key) => last === undefined || key <= last).length);
      expect(last === undefined || (last >= from && (to === undefined || last < to))).toBe(true);
      if (last !== undefined) unfinished = { ...asked, from: `${last}\0` };
    };
    const list = async ({ from, to, ...asked }: Asked, reverse: boolean): Promise<void> => {
      const listing = { ...asked, ...between(from, to ?? 'z'), reverse, keysOnly: true };
      const pages = await Promise.all([group.read(listing), group.scan(listing)]);
      // A page ends early once it has passed too many bytes, and only the plain scan counts overwritten values.
      const length = Math.min(...pages.map((page) => (page.moreAfter ? page.values.length : Infinity)));
      const [found, expected] = pages.map(({ values }) =>
        values.slice(0, length).map(({ key, record }) => `${textOf(key)} ${record.revision} ${record.expiresAt}`),
      );
      expect(found).toEqual(expected);
    };
    let latest: Asked | undefined;
    for (const one of steps) {
      if ('range' in one) checks.push(check((latest = one.range)));
      else if ('again' in one) checks.push(latest ? check(latest) : Promise.resolve());
      else if ('pass' in one) checks.push(group.pass(one.pass));
      else if ('list' in one) checks.push(list(one.list, one.reverse));
      else if ('resume' in one) checks.push(unfinished ? check(unfinished) : Promise.resolve());
      else if ('put' in one) {
        group.put(one.put, one);
        for (const key of one.put) model.set(key, one.expiresAt);
      } else if ('remove' in one) {
        group.delete(one.remove);
        for (const key of one.remove) model.delete(key);
      } else if ('flush' in one) await group.flush(one.flush);
      else if ('install' in one) {
        await group.install(one.install);
        model = new Map(one.install.map((key) => [key, 0]));
      } else await Promise.all(checks);
      checks.at(-1)?.catch(() => undefined);
    }
    await Promise.all(checks);
    expect((await count(group)).keys).toBe(model.size);
    fetched.keys += group.fetched.keys;
    fetched.values += group.fetched.values;
  });
  await fc.assert(property, { numRuns: 30, endOnFailure: true });
  expect(fetched.values).toBeLessThan(0.95 * fetched.keys);
});

describe('a range that has been counted', () => {
  const names = numbered('k', 3000);

  async function counted(options?: Parameters<typeof groupWith>[1]): Promise<Group> {
    const group = await groupWith(names, { isEmpty: false, ...options });
    expect(await count(group)).toMatchObject({ keys: 3000, steps: 3 });
    return group;
  }

  test('is counted again in one step that reads nothing, and shows later writes', async () => {
    const group = await counted();
    group.put(['a', 'k0001', 'z']);
    group.delete(['k0002', 'k2999', 'k5000', 'k0003']);
    const before = group.opened;
    expect(await count(group)).toEqual({ keys: 2999, read: 0, steps: 1 });
    expect(group.opened).toBe(before);
  });

  test('shows the writes that its first count could not see', async () => {
    const group = await groupWith(names.slice(0, 600), { isEmpty: false });
    const first = group.read(counting);
    group.put(['k0000', 'k0000a']);
    group.delete(['k0300', 'k0301', 'k0599']);
    group.put(['k0500'], { expiresAt: 5 });
    expect(totalOf(await first)).toBe(600);
    expect(await count(group)).toMatchObject({ keys: 598, read: 0 });
    expect(await count(group, { expiredBy: 5 })).toMatchObject({ keys: 597 });
  });

  test('is read again only around an expired key', async () => {
    const group = await counted();
    group.put(['k1500'], { expiresAt: 5 });
    expect(await count(group, { expiredBy: 4 })).toEqual({ keys: 3000, read: 0, steps: 1 });
    expect(await count(group, { expiredBy: 5 })).toEqual({ keys: 2999, read: 256, steps: 1 });
    group.delete(['k1500']);
    await count(group, { expiredBy: 5 });
    expect(await count(group, { expiredBy: 5 })).toEqual({ keys: 2999, read: 0, steps: 1 });
  });

  test('remembers the expiry times of the spans that it joins', async () => {
    const group = await counted();
    group.put(['k0400'], { expiresAt: 5 });
    group.delete(names.slice(0, 400));
    group.values.keys.spans.joinSmall();
    expect((await count(group)).keys).toBe(2600);
    expect((await count(group, { expiredBy: 5 })).keys).toBe(2599);
  });

  test('is read again only at the bounds of a part', async () => {
    const group = await counted();
    const { keys, read } = await count(group, between('k0100', 'k2900'));
    expect(keys).toBe(2800);
    expect(read).toBeLessThan(2 * 256);
  });

  test('stays within its budget as a bound moves, like the due time of a queue', async () => {
    const group = await counted({ countBytes: 2000 });
    for (const [at, due] of names.slice(0, 600).entries()) {
      expect((await count(group, between('', due))).keys).toBe(at);
      expect((await count(group, { from: bytes(due) })).keys).toBe(3000 - at);
    }
    expect(spansOf(group)).toBeLessThan(30);
  });

  test('gains no spans from a bound that moves between two keys', async () => {
    const group = await counted();
    const before = spansOf(group);
    for (const due of numbered('k0100/', 50)) expect((await count(group, between('', due))).keys).toBe(101);
    expect(spansOf(group)).toBe(before + 2);
  });

  test('leaves out the keys that a split has moved', async () => {
    const group = await counted();
    const kept = names.filter((key) => keyHash(bytes(key)) <= 2 ** 31);
    expect((await count(group, { hashMax: 2 ** 31 })).keys).toBe(kept.length);
    group.delete(names.filter((key) => !kept.includes(key)));
    expect(await count(group)).toMatchObject({ keys: kept.length, read: 0 });
  });

  test('is forgotten when a snapshot is installed', async () => {
    const group = await counted();
    await group.install(['a', 'k0001']);
    expect((await count(group)).keys).toBe(2);
    expect(await count(group)).toMatchObject({ keys: 2, read: 0 });
  });

  test('has loaded nothing into the key index', async () => {
    expect((await counted()).budget.bytes).toBe(0);
  });
});

test('a short range is counted in one step, even if a part of it is known', async () => {
  const group = await groupWith(numbered('k', 50), { isEmpty: false });
  await count(group, { from: bytes('k0010\0') });
  expect(await count(group, { limit: 100 })).toMatchObject({ keys: 50, steps: 1 });
});

test('a listing of keys reads no value that has a cached header', async () => {
  const group = await groupWith(numbered('k', 10));
  await group.warm();
  const get = vi.spyOn(group.database, 'get');
  expect((await group.read({ keysOnly: true })).values).toHaveLength(10);
  expect(get).not.toHaveBeenCalled();
  const [listed] = (await group.read({ keysOnly: true, markLeased: true })).values;
  expect(listed?.record.contentType).toBe('text/plain');
});

describe('keys that no client has read', () => {
  const names = numbered('k', 9000);
  const roomy = { headerBytes: 1 << 20 };

  test.each([
    ['written', true, 'divide'],
    ['found at a start', false, 'warm'],
  ] as const)('%s: a count takes one step, and reads only the keys at its ends', async (_, isEmpty, pass) => {
    const group = await groupWith(names, { ...roomy, isEmpty });
    expect(group.isCoarse).toBe(isEmpty);
    await group.pass(pass);
    const { values } = group.fetched;
    expect(await count(group, { limit: 100 })).toEqual({ keys: 9000, read: 0, steps: 1 });
    const first = await count(group, { ...between('k0100', 'k8900'), limit: 100 });
    expect(first).toMatchObject({ keys: 8800, steps: 1 });
    expect(first.read).toBeLessThan(2 * 256);
    expect(group.fetched.values).toBe(values);
  });

  test('a count within one span leaves the rest known, and is repeated without a read', async () => {
    const group = await groupWith(names.slice(0, 200));
    expect((await count(group, between('k0050', 'k0060'))).keys).toBe(10);
    expect(await count(group, between('k0050', 'k0060'))).toMatchObject({ keys: 10, read: 0 });
    expect(await count(group)).toMatchObject({ keys: 200, read: 0 });
  });

  test('a late count within one span reads its own keys, and leaves the rest to be divided', async () => {
    const group = await groupWith(names.slice(0, 200));
    const late = count(group, { ...between('k0150', 'k0160'), isLate: () => true });
    group.put(['k0010']);
    expect((await late).keys).toBe(10);
    expect(group.isCoarse).toBe(true);
    await group.pass('divide');
    expect(await count(group)).toMatchObject({ keys: 200, read: 0 });
  });

  test('a count within one span keeps the writes before its range that it could not see', async () => {
    const group = await groupWith(names.slice(0, 200));
    const first = group.read({ ...counting, ...between('k0050', 'k0060') });
    group.delete(['k0010', 'k0055']);
    expect(totalOf(await first)).toBe(10);
    expect(await count(group, between('', 'k0050'))).toMatchObject({ keys: 49, read: 0 });
    expect(await count(group, { from: bytes('k0060') })).toMatchObject({ keys: 140, read: 0 });
  });

  test('concurrent counts share a read, and each shows the moment of its start', async () => {
    const group = await groupWith(names.slice(0, 900), { isEmpty: false });
    const counts = names.slice(0, 8).map((name) => {
      group.delete([name]);
      return group.read(counting);
    });
    expect((await Promise.all(counts)).map(totalOf)).toEqual([899, 898, 897, 896, 895, 894, 893, 892]);
    expect(group.opened).toBe(1);
  });

  test('a count does not end at the lower limit of a concurrent one', async () => {
    const group = await groupWith(names.slice(0, 50), { isEmpty: false });
    const [, page] = await Promise.all([2, 100].map((limit) => group.read({ ...counting, limit })));
    expect(page).toMatchObject({ counted: 50, moreAfter: undefined });
  });

  test('large values get spans of few keys', async () => {
    const group = await groupWith([]);
    group.put(names.slice(0, 400), { value: large });
    await group.flush();
    await group.pass('divide');
    const { keys, read } = await count(group, between('k0010', 'k0390'));
    expect(keys).toBe(380);
    expect(read).toBeLessThan(64);
  });

  test('deleted keys leave no spans', async () => {
    const group = await groupWith(names, roomy);
    await group.pass('divide');
    group.delete(names);
    expect(spansOf(group)).toBeLessThan(6);
  });

  test('a listing of keys or sizes reads no value, and shows the moment of its start', async () => {
    const group = await groupWith(names.slice(0, 50));
    const ranges = [{ keysOnly: true }, { sizesOnly: true, reverse: true }] as const;
    const expected = await Promise.all(ranges.map((range) => group.scan(range)));
    const listings = ranges.map((range) => group.read(range));
    group.put(['k0020', 'k0020', 'k0020a'], { value: 'longer', expiresAt: 9 });
    group.delete(['k0021']);
    expect(await Promise.all(listings)).toEqual(expected);
    expect(group.fetched.values).toBe(0);
  });

  test('a listing of keys outlasts the deletion of its state', async () => {
    const group = await groupWith(['a', 'b']);
    const expected = await group.scan({ keysOnly: true });
    const listing = group.read({ keysOnly: true });
    group.values.install(1);
    const stored = valueKey(p1, 0, bytes('b'));
    group.values.swept([stored]);
    vi.spyOn(group.database, 'get').mockReturnValue(undefined);
    expect(await listing).toEqual(expected);
  });

  test('a listing of keys reports a deleted key that has reappeared', async () => {
    const group = await groupWith(['a']);
    const batch = group.database.batch();
    batch.put(valueKey(p1, 0, bytes('b')), bytes('old'));
    await batch.write();
    await expect(group.read({ keysOnly: true })).rejects.toThrow('its latest write left it absent');
  });

  test('only a region that is listed again enters the key index', async () => {
    const group = await groupWith(names, roomy);
    await group.pass('divide');
    for (const name of names.filter((_, at) => at % 500 === 0)) await group.read({ from: bytes(name), limit: 10 });
    expect(group.budget.bytes).toBe(0);
    await group.read({ from: bytes('k0010'), limit: 10 });
    expect(group.budget.bytes).toBeGreaterThan(0);
  });
});
