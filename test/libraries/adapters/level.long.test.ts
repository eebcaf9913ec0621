/**
 * `flotilla/level` on a node process. `process/client/level-suite.long.test.ts` runs the suite of
 * `abstract-level`.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { Level } from 'level';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { FlotillaLevel, type FlotillaLevelOptions } from '../../../src/libraries/adapters/level.ts';
import { connect, FlotillaError } from '../../../src/client/connect.ts';
import { startCluster, type TestCluster } from '../../start-cluster.ts';

const MiB = 2 ** 20;

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, partitions: 3 });
});
afterAll(() => cluster.close());

function open<Key = string>(namespace: string, options: Partial<FlotillaLevelOptions<Key>> = {}): FlotillaLevel<Key> {
  const urls = cluster.nodes.map(({ url }) => url);
  const db = new FlotillaLevel<Key>(urls, { namespace, timeoutMs: 30_000, ...options });
  onTestFinished(() => db.close());
  return db;
}

const puts = <Key>(keys: readonly Key[], value = 'v') => keys.map((key) => ({ type: 'put' as const, key, value }));
const numbered = (count: number) => Array.from({ length: count }, (_, index) => String(index).padStart(4, '0'));

async function expectError(promise: Promise<unknown>, code: string, cause: object, message = /./): Promise<void> {
  await expect(promise).rejects.toThrow(message);
  await expect(promise).rejects.toMatchObject({ code, cause });
  await expect(promise).rejects.toHaveProperty('cause', expect.any(FlotillaError));
}

it('lists more keys than its first page has from a node with a low limit for pages', async () => {
  const limited = await startCluster({ nodes: 1, partitions: 1, settings: { limits: { scanKeysMax: 500 } } });
  onTestFinished(() => limited.close());
  const db = new FlotillaLevel(limited.nodes[0]!.url, { namespace: 'level', timeoutMs: 30_000 });
  onTestFinished(() => db.close());
  await db.batch(puts(numbered(101)));
  expect(await Array.fromAsync(db.keys())).toEqual(numbered(101));
});

describe('namespaces', () => {
  it('do not overlap, and keep any keys in one atomic batch', async () => {
    const names = ['a', 'ab', 'a/', 'a/b', 'a0', '/', ' ', '..', '%7D', 'ä', 'n'.repeat(255)];
    const keys = ['', '/', 'b', 'b/', '{x}', '{y}', '{}', '}/', '\u{10ffff}'];
    const all = names.map((name) => open(name));
    await Promise.all(all.map((db) => db.batch(puts(keys, db.namespace))));
    for (const db of all) {
      expect(await db.iterator().all()).toEqual(keys.map((key) => [key, db.namespace]));
      await db.clear();
      expect(await db.keys({ reverse: true }).all()).toEqual([]);
    }
  });

  it.each([undefined, '', '{', 'a}', '{a}', '\ud800', 'ä'.repeat(128), 7])('reject the name %j', (namespace) => {
    expect(() => open(namespace as string)).toThrow(/^namespace must be 1 to 255 bytes/);
  });

  it('are shared by all clients, in the documented layout', async () => {
    await open('layout').put('k', 'v');
    expect(await open('layout').get('k')).toBe('v');
    const store = connect(cluster.nodes[0]!.url);
    onTestFinished(() => store.close());
    expect((await store.get('level/{layout}/k'))?.text()).toBe('v');
  });
});

it('stores an empty key and an empty value', async () => {
  const db = open('empty');
  await db.put('', '');
  expect([await db.get(''), await db.has(''), await db.getMany(['', 'k'])]).toEqual(['', true, ['', undefined]]);
  expect(await db.iterator({ lte: '' }).all()).toEqual([['', '']]);
  await db.del('');
  expect(await db.hasMany([''])).toEqual([false]);
});

it('iterates, seeks and clears as level does', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-level-'));
  const reference = new Level<Buffer>(directory, { keyEncoding: 'buffer' });
  onTestFinished(async () => {
    await reference.close();
    rmSync(directory, { recursive: true });
  });
  const db = open<Buffer>('model', { keyEncoding: 'buffer' });
  const byte = fc.constantFrom(0, 0x61, 0xff);
  const key = fc.array(byte, { minLength: 1, maxLength: 2 }).map((bytes) => Buffer.from(bytes));
  const range = fc.record(
    { gt: key, gte: key, lt: key, lte: key, reverse: fc.boolean(), limit: fc.integer({ min: -1, max: 6 }) },
    { requiredKeys: [], noNullPrototype: true },
  );
  const steps = fc.array(fc.oneof(key, fc.integer({ min: 1, max: 3 })), { maxLength: 5 });
  const cases = fc.record({ keys: fc.array(key, { minLength: 8, maxLength: 20 }), range, steps });
  const agree = fc.property(cases, async ({ keys, range, steps }) => {
    const run = async (level: typeof db) => {
      await level.batch(puts(keys));
      const iterator = level.keys(range);
      const seen: Buffer[][] = [];
      for (const step of steps) {
        if (typeof step === 'number') seen.push(await iterator.nextv(step));
        else iterator.seek(step);
      }
      seen.push(await iterator.all());
      await level.clear(range);
      return { seen, left: await level.keys().all() };
    };
    await Promise.all([db.clear(), reference.clear()]);
    expect(await run(db)).toEqual(await run(reference as never));
  });
  await fc.assert(agree, { numRuns: 100 });
});

it('reads and clears more keys than fit into one request', async () => {
  const db = open('many');
  const keys = numbered(2500);
  for (let at = 0; at < keys.length; at += 1000) await db.batch(puts(keys.slice(at, at + 1000)));
  expect(await db.keys().all()).toEqual(keys);
  expect(await db.hasMany(keys)).toEqual(keys.map(() => true));
  const seen: string[] = [];
  for await (const [key] of db.iterator({ gt: '0000', lte: '0250', reverse: true })) seen.push(key);
  expect(seen).toEqual(keys.slice(1, 251).reverse());
  await db.clear({ gt: '0000', limit: 2100 });
  expect(await db.keys().all()).toEqual(['0000', ...keys.slice(2101)]);
});

it('reads more bytes than fit into one response', async () => {
  const db = open('large');
  const keys = numbered(10);
  for (const key of keys) await db.put(key, 'x'.repeat(MiB));
  const lengths = keys.map(() => MiB);
  expect((await db.getMany(keys)).map((value) => value?.length)).toEqual(lengths);
  expect((await db.values().all()).map((value) => value.length)).toEqual(lengths);
});

describe('limits', () => {
  it.each([
    ['operations', () => puts(numbered(1000)), /1001 operations; at most 1000/],
    ['bytes for a log entry', () => puts(numbered(5), 'x'.repeat(MiB)), /at most 4194304/],
    ['bytes for a request', () => puts(numbered(24), 'x'.repeat(MiB)), /8388608/],
    ['bytes in one value', () => puts(['k'], 'x'.repeat(MiB + 1)), /1048576/],
  ])('a batch with too many %s fails whole', async (name, operations, message) => {
    const db = open(name);
    await db.put('kept', 'v');
    const batch = db.batch([{ type: 'del', key: 'kept' }, ...operations()]);
    await expectError(batch, 'LEVEL_BATCH_TOO_LARGE', { outcome: 'not_applied' }, message);
    expect(await db.keys().all()).toEqual(['kept']);
  });

  it('a value that is too large is invalid', async () => {
    await expectError(open('value').put('k', 'x'.repeat(MiB + 1)), 'LEVEL_INVALID_VALUE', { code: 'value_too_large' });
  });

  it('the longest key works as a key and as any bound, and a longer one is invalid', async () => {
    const db = open('key');
    const key = 'k'.repeat(1024 - 'level/{key}/'.length);
    await db.batch(puts(['a', key, 'l']));
    const ranges = [{ gt: key }, { gte: key }, { lt: key }, { lte: key }];
    expect(await Promise.all(ranges.map((range) => db.keys(range).all()))).toEqual([
      ['l'],
      [key, 'l'],
      ['a'],
      ['a', key],
    ]);
    for (const tooLong of [`${key}k`, key.repeat(20)]) {
      const calls = [
        () => db.get(tooLong),
        () => db.getMany(['a', tooLong]),
        () => db.put(tooLong, 'v'),
        () => db.batch(puts(['b', tooLong])),
        () => db.keys({ gte: tooLong }).all(),
      ];
      for (const call of calls) await expectError(call(), 'LEVEL_INVALID_KEY', { outcome: 'not_applied' });
    }
    expect(await db.keys().all()).toEqual(['a', key, 'l']);
  });
});

it('declares that it has no explicit snapshots and no synchronous reads', async () => {
  const db = open('manifest');
  await db.open();
  expect(db.supports).toMatchObject({ implicitSnapshots: true, explicitSnapshots: false, getSync: false });
  expect(() => db.snapshot()).toThrow(expect.objectContaining({ code: 'LEVEL_NOT_SUPPORTED' }));
  expect(() => db.getSync('k')).toThrow(expect.objectContaining({ code: 'LEVEL_NOT_SUPPORTED' }));
});

it('passes its options to connect, and does not open without the cluster', async () => {
  expect(() => open('options', { timeoutMs: 0 })).toThrow('timeoutMs');
  const db = open('options', { clusterId: '0'.repeat(32), failFast: true });
  await expectError(db.open(), 'LEVEL_DATABASE_NOT_OPEN', { code: 'unreachable' });
});

it('finishes writes in flight before it closes, and can be reopened', async () => {
  const db = open('close');
  await db.open();
  const written = db.put('k', 'v');
  await db.close();
  await written;
  await db.open();
  expect(await db.get('k')).toBe('v');
});
