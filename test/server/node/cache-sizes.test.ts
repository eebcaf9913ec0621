/** A node fits its caches into its memory limit, or says that they do not fit. */
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { defaults, type Config, type StorageConfig } from '../../../src/config/config.ts';
import { fitToMemory } from '../../../src/server/node/cache-sizes.ts';
import { cgroupMemoryLimit } from '../../../src/server/node/memory-limit.ts';

const MiB = 1024 * 1024;

function fit(limitMiB: number, storage: Partial<StorageConfig> = {}, heapMiB = limitMiB / 2) {
  const given = { storage: { ...defaults.storage, ...storage } } as Config;
  const { config, notices } = fitToMemory(given, { processBytes: limitMiB * MiB, heapBytes: heapMiB * MiB });
  const { headerCacheBytes, valueCacheBytes, blockCacheBytes, writeBufferBytes } = config.storage;
  const sizes = [headerCacheBytes, valueCacheBytes, blockCacheBytes, writeBufferBytes].map((bytes) => bytes / MiB);
  return { sizes, notices: notices.join('\n') };
}

it.each([576, 1024, 1152])('keeps the defaults with %i MiB', (limit) => {
  expect(fit(limit)).toEqual({ sizes: [144, 32, 32, 24], notices: '' });
});

it.each<[number, Partial<StorageConfig>, number[], RegExp]>([
  [512, {}, [108, 24, 24, 18], /^the memory limit of 512 MiB lowers storage.headerCacheBytes to 108 MiB.*576 MiB.*$/],
  [256, {}, [18, 4, 4, 3], /\nthe node may need 352 MiB .* 256 MiB; raise the limit$/],
  [488, { logStore: 'leveldb' }, [72, 16, 16, 12], /allow 656 MiB.*$/],
  [1024, { headerCacheBytes: 1024 * MiB }, [1024, 4, 4, 3], /raise the limit, or lower storage.headerCacheBytes$/],
])('with %i MiB and %j', (limit, storage, sizes, notices) => {
  expect(fit(limit, storage)).toEqual({ sizes, notices: expect.stringMatching(notices) as string });
});

it.each<[number, Partial<StorageConfig>, number[]]>([
  [2048, {}, [256, 32, 32, 24]],
  [1_000_000, {}, [1024, 32, 32, 24]],
  [1_000_000, { headerCacheBytes: 100 * MiB }, [100, 32, 32, 24]],
  [4096, { blockCacheBytes: 3500 * MiB }, [196, 32, 3500, 24]],
])('with %i MiB and %j, raises only a default header cache, as far as it fits', (limit, storage, sizes) => {
  expect(fit(limit, storage)).toEqual({ sizes, notices: '' });
});

it.each([4096, 8200, 65_536])('lowers a block cache of %i MiB to what LevelDB accepts, and says so', (size) => {
  expect(fit(1_000_000, { blockCacheBytes: size * MiB })).toEqual({
    sizes: [1024, 32, (2 ** 32 - 1) / MiB, 24],
    notices: `storage.blockCacheBytes is ${size * MiB}, but LevelDB allows at most 4294967295, which is used instead`,
  });
});

it('warns of a heap that is larger than the limit', () => {
  expect(fit(1024, {}, 4096).notices).toMatch(/heap may grow to 4096 MiB.*--max-old-space-size=512$/);
});

it.each<[string, string, Record<string, string>, number]>([
  ['v2 in a container', '0::/\n', { 'memory.max': '500\n' }, 500],
  ['v2 without a limit', '0::/a\n', { 'a/memory.max': 'max\n' }, Infinity],
  ['v2 in a slice', '0::/a/b\n', { 'a/b/memory.max': 'max\n', 'a/memory.high': '400\n', 'a/memory.max': '600\n' }, 400],
  ['v1 in a container', '5:cpu:/x\n4:memory:/docker/x\n0::/\n', { 'memory/memory.limit_in_bytes': '300\n' }, 300],
  ['v1 in a slice', '4:cpu,memory:/a/b\n', { 'memory/a/memory.limit_in_bytes': '200\n' }, 200],
  ['no cgroups', '', {}, Infinity],
])('reads the limit of cgroup %s', (_, groups, files, limit) => {
  const root = fs.mkdtempSync(join(tmpdir(), 'flotilla-cgroup-'));
  onTestFinished(() => fs.rmSync(root, { recursive: true }));
  const write = (path: string, text: string): void => {
    fs.mkdirSync(dirname(join(root, path)), { recursive: true });
    fs.writeFileSync(join(root, path), text);
  };
  write('proc/self/cgroup', groups);
  for (const [path, text] of Object.entries(files)) write(`sys/fs/cgroup/${path}`, text);
  expect(cgroupMemoryLimit(root)).toBe(limit);
});
