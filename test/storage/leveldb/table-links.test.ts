import fs from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { canSyncDirectories } from '../../../src/base/platform.ts';
import { TableLinks } from '../../../src/storage/leveldb/table-links.ts';
import { temporaryDirectory } from '../directories.ts';

test('a failed sync of the links is reported, on every system that syncs directories', async () => {
  const directory = temporaryDirectory();
  onTestFinished(() => fs.rmSync(directory, { recursive: true }));
  const file = join(directory, '000005.ldb');
  fs.writeFileSync(file, '');
  const failure = Object.assign(new Error('EIO: injected'), { code: 'EIO' });
  const handle = { sync: () => Promise.reject(failure), close: () => Promise.resolve() };
  const open = vi.spyOn(fs.promises, 'open').mockResolvedValue(handle as never);
  onTestFinished(() => open.mockRestore());
  const failures: unknown[] = [];
  const links = new TableLinks(directory, { onFailure: (error) => failures.push(error) });
  links.add({ number: 5, file } as never);
  await links.close();
  expect(failures).toEqual(canSyncDirectories ? [failure] : []);
});
