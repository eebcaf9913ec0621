/** Measuring a data directory's free space, and the check at startup. */
import { statfsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import {
  DiskFullError,
  diskSpaceOf,
  fileSystemIdOf,
  checkSpaceToStart,
} from '../../../src/storage/directory/disk-space.ts';
import { skipWithout } from '../../system.ts';

const MiB = 1024 * 1024;

function measured(directory: string): Promise<number | undefined> {
  return new Promise((resolve) => diskSpaceOf(directory).measure(resolve));
}

test('free space is that of the file system, even before the directory exists', async () => {
  const { blocks, bsize } = statfsSync(tmpdir());
  for (const directory of [tmpdir(), join(tmpdir(), 'not', 'made', 'yet'), 'not-made-yet']) {
    expect(await measured(directory), directory).toBeGreaterThan(0);
  }
  expect(await measured(tmpdir())).toBeLessThanOrEqual(blocks * bsize);
});

test('free space is unknown if the file system does not report it', async () => {
  skipWithout('Linux');
  expect(await measured('/proc')).toBeUndefined();
});

test('directories on one file system have the same id, and those on another do not', async () => {
  skipWithout('Linux');
  const idOf = (directory: string) =>
    new Promise((resolve) => diskSpaceOf(directory).measure((_free, _total, fileSystemId) => resolve(fileSystemId)));
  expect(await idOf(join(tmpdir(), 'not-made-yet'))).toBe(await idOf(tmpdir()));
  expect(await idOf('/proc')).not.toBe(await idOf(tmpdir()));
});

test('a cloned machine, an equal disk and a directory with a quota each have an id of their own', () => {
  const original = { machine: 'boot', dev: 2049, totalBytes: 2 ** 40 };
  const changes = [{}, { machine: 'another boot' }, { dev: 2065 }, { totalBytes: 2 ** 30 }];
  expect(new Set(changes.map((change) => fileSystemIdOf({ ...original, ...change }))).size).toBe(4);
});

test('a node starts with the minimum free space, or if the space is unknown', async () => {
  const bound = { directory: '/data/n1', freeBytesStop: 100 * MiB };
  const disk = (freeBytes: number | undefined) => ({
    measure: (then: (bytes: typeof freeBytes) => void) => then(freeBytes),
  });
  await checkSpaceToStart(disk(100 * MiB), bound);
  await checkSpaceToStart(disk(undefined), bound);
  const refusal = checkSpaceToStart(disk(100 * MiB - 1), bound);
  await expect(refusal).rejects.toThrow(DiskFullError);
  await expect(refusal).rejects.toThrow(
    'the disk of data directory /data/n1 has 99 MiB left, but a node needs at least 100 MiB (storage.diskFreeBytesStop)',
  );
});
