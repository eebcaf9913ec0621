import fs from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { canSyncDirectories } from '../../../src/base/platform.ts';
import { TableLinks } from '../../../src/storage/leveldb/table-links.ts';
import { temporaryDirectory } from '../directories.ts';

const errorWith = (code: string): Error => Object.assign(new Error(`${code}: injected`), { code });

/** Links one table. The sync of its link has not begun on return. */
function linkTable() {
  const directory = temporaryDirectory();
  onTestFinished(() => fs.rmSync(directory, { recursive: true }));
  const file = join(directory, '000005.ldb');
  fs.writeFileSync(file, '');
  const sync = vi.fn(() => Promise.resolve());
  const open = vi.spyOn(fs.promises, 'open').mockResolvedValue({ sync, close: () => Promise.resolve() } as never);
  onTestFinished(() => open.mockRestore());
  const failures: unknown[] = [];
  const links = new TableLinks(directory, { onFailure: (error) => failures.push(error) });
  links.add({ number: 5, file } as never);
  return { links, open, sync, failures };
}

test.for(['open', 'sync'] as const)(
  'a failed %s of the links is reported, on every system that syncs directories',
  async (call) => {
    const { links, failures, ...calls } = linkTable();
    const failure = errorWith('EIO');
    calls[call].mockRejectedValue(failure);
    await links.close();
    expect(failures).toEqual(canSyncDirectories ? [failure] : []);
  },
);

test.for(['EMFILE', 'ENFILE'])('the sync waits for a file descriptor after %s', async (code) => {
  const { links, open, sync, failures } = linkTable();
  open.mockRejectedValueOnce(errorWith(code)).mockRejectedValueOnce(errorWith(code));
  await expect.poll(() => sync.mock.calls.length).toBe(canSyncDirectories ? 1 : 0);
  await links.close();
  expect(failures).toEqual([]);
});

test('close reports a sync that still has no file descriptor', async () => {
  const { links, open, failures } = linkTable();
  const failure = errorWith('EMFILE');
  open.mockRejectedValue(failure);
  await links.close();
  expect(failures).toEqual(canSyncDirectories ? [failure] : []);
});

test('a folder that is gone needs no sync', async () => {
  const { links, open, failures } = linkTable();
  open.mockRejectedValue(errorWith('ENOENT'));
  await links.close();
  expect(failures).toEqual([]);
});
