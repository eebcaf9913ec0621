import fs from 'node:fs';
import { expect, it, onTestFinished, vi } from 'vitest';
import { LiveTables } from '../../../src/storage/leveldb/live-tables.ts';
import { bytes, p1, value } from '../building.ts';
import { open, temporaryDirectory } from '../directories.ts';

it('slow gets start prefetches on LevelDB, and closing ends those that are queued', async () => {
  const directory = temporaryDirectory();
  onTestFinished(() => fs.rmSync(directory, { recursive: true }));
  const storage = await open(directory, { headerCacheBytes: 0 });
  let now = 0;
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => (now += 1));
  for (const key of ['a', 'b', 'c']) value(storage, p1, key);
  clock.mockRestore();
  const reads = Array.from({ length: 100 }, (_, at) => ({ key: bytes(`key-${at}`), needsValue: true }));
  const ended = new Promise<void>((resolve) => expect(storage.prefetcher.prefetch(p1, reads, resolve)).toBe('started'));
  await Promise.all([ended, storage.close()]);
  const { done, failed } = storage.prefetcher.counts;
  expect([done > 0, done + failed]).toEqual([true, 100]);
});

it('slow verification starts no prefetches', async () => {
  const directory = temporaryDirectory();
  onTestFinished(() => fs.rmSync(directory, { recursive: true }));
  const storage = await open(directory, { headerCacheBytes: 0 });
  let now = 0;
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => now);
  const verify = vi.spyOn(LiveTables.prototype, 'verifyLookup').mockImplementation(() => void (now += 1));
  for (const key of ['a', 'b', 'c']) value(storage, p1, key);
  for (const spy of [clock, verify]) spy.mockRestore();
  await storage.close();
  expect([now, storage.prefetcher.isActive]).toEqual([3, false]);
});
