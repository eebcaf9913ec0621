/** An error of the environment is neither corruption nor an absent file. */
import fs from 'node:fs';
import path from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { NodeId } from '../../src/core/ports/ids.ts';
import { freeBytesOf } from '../../src/storage/directory/disk-space.ts';
import { openIdentity, ownerOf } from '../../src/storage/directory/identity.ts';
import { asCorruption, openFailure } from '../../src/storage/leveldb/level-errors.ts';
import { openQuarantineStore } from '../../src/storage/directory/quarantine-store.ts';
import { readQuarantineMarker, rebuildNote } from '../../src/storage/directory/quarantine-directory.ts';
import { open, temporaryDirectory } from './directories.ts';
import { skipWithout } from '../system.ts';

let directory: string;
beforeEach(() => {
  directory = temporaryDirectory();
});
afterEach(() => {
  fs.rmSync(directory, { recursive: true });
});

test.each([
  ['LEVEL_IO_ERROR', 'IO error: state/LOCK: Permission denied', 'DataDirectoryError'],
  ['LEVEL_IO_ERROR', 'IO error: state/LOCK: Read-only file system', 'DataDirectoryError'],
  ['LEVEL_IO_ERROR', 'IO error: state/000005.ldb: No space left on device', 'DataDirectoryError'],
  ['LEVEL_IO_ERROR', 'IO error: state/CURRENT: Too many open files', 'DataDirectoryError'],
  ['LEVEL_IO_ERROR', 'IO error: state/MANIFEST-000004: Input/output error', 'DataDirectoryError'],
  ['LEVEL_LOCKED', 'IO error: lock state/LOCK: No locks available', 'DataDirectoryError'],
  ['LEVEL_IO_ERROR', 'IO error: state/LOCK: No such file or directory', 'DataDirectoryError'],
  ['LEVEL_IO_ERROR', 'IO error: state/000005.ldb: Permission denied', 'DataDirectoryError'],
  [undefined, 'anything unknown', 'DataDirectoryError'],
  ['LEVEL_IO_ERROR', 'IO error: state/MANIFEST-000004: No such file or directory', 'StorageCorruption'],
  ['LEVEL_CORRUPTION', 'Corruption: checksum mismatch', 'StorageCorruption'],
])('%s, "%s" is a %s', (code, message, name) => {
  const failure = openFailure('state', new Error('not open', { cause: Object.assign(new Error(message), { code }) }));
  expect(failure.name).toBe(name);
  expect(failure.message).toContain(message);
});

test('an I/O error of an open database is not corruption either', () => {
  const error = Object.assign(new Error('IO error: state/000005.ldb: Too many open files'), { code: 'LEVEL_IO_ERROR' });
  expect(asCorruption(error)).toBe(error);
});

test('a file that cannot be looked up is not taken for absent', () => {
  skipWithout('symbolic links');
  const loop = path.join(directory, 'loop');
  fs.symlinkSync(loop, loop);
  for (const read of [ownerOf, readQuarantineMarker, rebuildNote, openQuarantineStore])
    expect(() => read(loop)).toThrow('ELOOP');
});

test('a link to a disk that is not mounted stops the start before any LevelDB opens, even that of the lock', async () => {
  skipWithout('symbolic links');
  fs.symlinkSync(path.join(directory, 'unmounted'), path.join(directory, 'state'));
  const opening = openIdentity({ directory, nodeId: 'n1' as NodeId, clusterName: 'dev' });
  await expect(opening).rejects.toThrow(/can't be used: ENOENT/);
  expect(fs.readdirSync(directory)).toEqual(['state']);
});

test.each(['state', 'log'])(
  'a read error in a LevelDB log in %s/ is found before LevelDB can drop the file',
  async (name) => {
    skipWithout('POSIX error codes');
    fs.mkdirSync(path.join(directory, name, '000003.log'), { recursive: true });
    await expect(open(directory, { logStore: 'leveldb' })).rejects.toThrow('EISDIR');
  },
);

test('free space is counted in fragments where Node reports their size', () => {
  expect(freeBytesOf({ blocks: 100, bavail: 10, bsize: 2 ** 20, frsize: 4096 })).toBe(40_960);
  expect(freeBytesOf({ blocks: 100, bavail: 10, bsize: 4096 })).toBe(40_960);
});

test('a LOCK file that LevelDB cannot open is not corruption', async () => {
  fs.mkdirSync(path.join(directory, 'state', 'LOCK'), { recursive: true });
  await expect(open(directory)).rejects.toMatchObject({ name: 'DataDirectoryError' });
});
