/** Counts that use what earlier counts have read, compared with a model of the keys. */
import fc from 'fast-check';
import { describe, expect, test, vi } from 'vitest';
import { successor } from '../../../src/base/bytes.ts';
import { keyHash } from '../../../src/base/key-hash.ts';
import type { ValuePage, ValueRange } from '../../../src/core/ports/storage.ts';
import { between, bytes, groupWith, numbered, type Group } from './listed-group.ts';

const counting = { keysOnly: true, countOnly: true } as const;
const totalOf = ({ counted = 0, values }: ValuePage): number => counted + values.length;
const textOf = (key: Uint8Array): string => Buffer.from(key).toString('latin1');

/** Counts in steps, as a node does. `read` is the number of keys that the steps have read. */
async function count(group: Group, range: Partial<ValueRange> = {}) {
  const done = { keys: 0, read: 0, steps: 0 };
  for (let from: Uint8Array | undefined = range.from ?? bytes(''); from !== undefined; done.steps += 1) {
    const page: ValuePage = await group.read({ ...counting, ...range, from });
    done.keys += totalOf(page);
    done.read += page.values.length;
    from = page.moreAfter && successor(page.moreAfter);
  }
  return done;
}

test('every step equals the model at its start, whatever happens while it is in flight', async () => {
  const names = numbered('k', 900);
  const name = fc.constantFrom(...names.filter((_, at) => at % 37 === 0));
  const bound = fc.oneof(
    name,
    name.map((one) => `${one}\0`),
  );
  const run = fc.tuple(fc.nat(899), fc.constantFrom(1, 1, 5, 300)).map(([at, size]) => names.slice(at, at + size));
  const range = fc.record({
    from: fc.oneof(fc.constant(''), bound),
    to: fc.option(bound, { nil: undefined, freq: 2 }),
    limit: fc.constantFrom(100, 1000),
    expiredBy: fc.constantFrom(0, 0, 5, 20),
    hashMax: fc.option(fc.constant(2 ** 31), { nil: undefined }).map((one) => (one ? undefined : 2 ** 31)),
  });
  const step = fc.oneof(
    { weight: 10, arbitrary: fc.record({ range }) },
    { weight: 4, arbitrary: fc.record({ resume: fc.constant(true) }) },
    { weight: 5, arbitrary: fc.record({ put: run, expiresAt: fc.constantFrom(0, 0, 0, 5, 10, 30) }) },
    { weight: 3, arbitrary: fc.record({ remove: run }) },
    { weight: 2, arbitrary: fc.record({ flush: fc.nat(400) }) },
    { weight: 8, arbitrary: fc.record({ settle: fc.constant(true) }) },
    { weight: 1, arbitrary: fc.record({ install: run }) },
  );
  const sizes = fc.record({ countBytes: fc.constantFrom(1000, 1 << 20), headerBytes: fc.constantFrom(0, 1 << 16) });
  let [keys, unread] = [0, 0];
  const property = fc.asyncProperty(sizes, fc.array(step, { minLength: 50, maxLength: 70 }), async (size, steps) => {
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
      keys += totalOf(page);
      unread += page.counted ?? 0;
    };
    for (const one of steps) {
      if ('range' in one) checks.push(check(one.range));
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
      expect(group.countsBudget.bytes).toBeLessThanOrEqual(size.countBytes);
    }
    await Promise.all(checks);
    await group.install([]);
    expect(group.countsBudget.bytes).toBe(0);
  });
  await fc.assert(property, { numRuns: 30, endOnFailure: true });
  expect(unread / keys).toBeGreaterThan(0.1);
});

describe('a range that has been counted', () => {
  const names = numbered('k', 3000);

  async function counted(options?: Parameters<typeof groupWith>[1]): Promise<Group> {
    const group = await groupWith(names, options);
    expect(await count(group)).toEqual({ keys: 3000, read: 3000, steps: 3 });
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
    const group = await groupWith(names.slice(0, 600));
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
    expect(await count(group, { expiredBy: 5 })).toEqual({ keys: 2999, read: 255, steps: 2 });
    group.delete(['k1500']);
    await count(group, { expiredBy: 5 });
    expect(await count(group, { expiredBy: 5 })).toEqual({ keys: 2999, read: 0, steps: 1 });
  });

  test('remembers the expiry times of the spans that it joins', async () => {
    const group = await counted();
    group.put(['k0400'], { expiresAt: 5 });
    group.delete(names.slice(0, 400));
    expect((await count(group)).keys).toBe(2600);
    expect((await count(group, { expiredBy: 5 })).keys).toBe(2599);
  });

  test('is read again only at the bounds of a part', async () => {
    const group = await counted();
    const { keys, read } = await count(group, between('k0100', 'k2900'));
    expect(keys).toBe(2800);
    expect(read).toBeLessThan(2 * 256);
  });

  test('takes no more memory as a bound moves, like the due time of a queue', async () => {
    const group = await counted();
    const before = group.countsBudget.bytes;
    for (const [at, due] of names.slice(0, 600).entries()) {
      expect((await count(group, between('', due))).keys).toBe(at);
      expect((await count(group, { from: bytes(due) })).keys).toBe(3000 - at);
    }
    expect(group.countsBudget.bytes).toBeLessThan(1.5 * before);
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
    expect(group.countsBudget.bytes).toBe(0);
    expect((await count(group)).keys).toBe(2);
    expect(await count(group)).toMatchObject({ keys: 2, read: 0 });
  });

  test('has loaded nothing into the key index', async () => {
    expect((await counted()).budget.bytes).toBe(0);
  });
});

test('a short range is counted in one step, even if a part of it is known', async () => {
  const group = await groupWith(numbered('k', 50));
  await count(group, { from: bytes('k0010\0') });
  expect(await count(group, { limit: 100 })).toMatchObject({ keys: 50, steps: 1 });
});

test('a range that exceeds the budget does not evict the others', async () => {
  const group = await groupWith([...numbered('a', 300), ...numbered('b', 9000)], { countBytes: 4000 });
  await count(group, between('a', 'b'));
  expect((await count(group, { ...between('b', 'c'), limit: 300 })).keys).toBe(9000);
  expect(await count(group, between('a', 'b'))).toMatchObject({ keys: 300, read: 0 });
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
