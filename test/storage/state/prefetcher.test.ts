/** When storage prefetches, which keys, and on how many threads. */
import { expect, it } from 'vitest';
import type { KeyRead } from '../../../src/core/kv/key-reads.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import { poolThreads } from '../../../src/storage/leveldb/thread-pool.ts';
import { activeMs, queuedKeysMax, StatePrefetcher } from '../../../src/storage/state/prefetcher.ts';
import { areaPrefixBytes } from '../../../src/storage/format/keys.ts';
import { ColdDisk } from '../cold-disk.ts';

const partition = 1 as PartitionId;
const stored = (key: Uint8Array | string): Buffer => Buffer.concat([Buffer.alloc(areaPrefixBytes), Buffer.from(key)]);
const reads = (...keys: string[]): KeyRead[] => keys.map((key) => ({ key: Buffer.from(key), needsValue: true }));

function setUp(threads = 4, slowGets = 3) {
  const disk = new ColdDisk(threads);
  const cached = new Set<string>();
  const prefetcher = new StatePrefetcher(disk, (_, { key }) =>
    cached.has(Buffer.from(key).toString()) ? undefined : stored(key),
  );
  const get = (ms: number, key = 'other', bytes = 0): void => {
    prefetcher.timed(stored(key), () => ((disk.now += ms), Buffer.alloc(bytes)));
  };
  for (let count = 0; count < slowGets; count += 1) get(5);
  return { disk, cached, prefetcher, get };
}

it('prefetches nothing while gets are fast, despite a rare long one or large values', () => {
  const { disk, prefetcher, get } = setUp(4, 0);
  for (let count = 0; count < 1000; count += 1) get(count % 100 === 0 ? 500 : 0.02);
  for (let count = 0; count < 100; count += 1) get(1, 'large', 1024 * 1024);
  expect([prefetcher.prefetch(partition, reads('a')), disk.started]).toEqual(['needless', []]);
});

it('prefetches for a while after slow gets, and then measures them again', () => {
  const { disk, prefetcher, get } = setUp();
  for (let count = 0; count < 100; count += 1) get(0.02);
  expect(prefetcher.prefetch(partition, reads('a'))).toBe('started');
  disk.now += activeMs;
  get(0.02);
  expect(prefetcher.prefetch(partition, reads('b'))).toBe('needless');
  for (let count = 0; count < 3; count += 1) get(5);
  expect(prefetcher.prefetch(partition, reads('b'))).toBe('started');
});

it.each([
  [8, 6],
  [4, 2],
  [2, 0],
])('leaves two of %i pool threads free', (threads, used) => {
  const { disk, prefetcher } = setUp(threads);
  prefetcher.prefetch(partition, reads(...'abcdefghij'.split('')));
  expect(disk.started.length).toBe(used);
});

it('reports the end once, when every key has succeeded or failed', async () => {
  const { disk, prefetcher } = setUp();
  let ends = 0;
  prefetcher.prefetch(partition, reads('a', 'b', 'c'), () => (ends += 1));
  await disk.finish('b', new Error('EIO'));
  await disk.finish('c');
  expect(ends).toBe(0);
  await disk.finish('a');
  expect([ends, prefetcher.counts]).toEqual([1, { done: 2, failed: 1, dropped: 0 }]);
});

it("starts a follower's keys first, and skips those that were cached while they waited", async () => {
  const { disk, cached, prefetcher } = setUp(3);
  let ends = 0;
  for (const key of ['a', 'b', 'c']) prefetcher.prefetch(partition, reads(key), () => (ends += 1));
  prefetcher.prefetch(partition, reads('appended'));
  cached.add('b');
  for (const key of ['a', 'appended', 'c']) await disk.finish(key);
  expect([disk.started, ends]).toEqual([['a', 'appended', 'c'], 3]);
});

it('does not prefetch a key that was read a moment ago', () => {
  const { disk, prefetcher, get } = setUp();
  get(0.02, 'hot');
  expect(prefetcher.prefetch(partition, reads('hot'))).toBe('needless');
  disk.now += 1000;
  expect(prefetcher.prefetch(partition, reads('hot'))).toBe('started');
});

it("bounds the requests' queue apart from the followers'", () => {
  const { prefetcher } = setUp(3);
  const many = reads(...Array.from({ length: queuedKeysMax + 1 }, (_, at) => `key-${at}`));
  expect(prefetcher.prefetch(partition, many)).toBe('started');
  expect(prefetcher.prefetch(partition, reads('a'))).toBe('full');
  expect(prefetcher.prefetch(partition, many, () => undefined)).toBe('started');
  expect(prefetcher.prefetch(partition, reads('a'), () => undefined)).toBe('full');
  expect(prefetcher.counts.dropped).toBe(2);
});

it('sizes the pool as libuv does', () => {
  expect(['8', '0', '', 'x', '5000', '-1'].map((size) => poolThreads(size))).toEqual([8, 1, 1, 1, 1024, 1024]);
});
