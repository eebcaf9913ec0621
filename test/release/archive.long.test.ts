/** The working tree restores and continues an archive of several chains (see `support/record-archive.js`). */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, test } from 'vitest';
import type * as Backup from '../../src/archive/backup.ts';
import type * as Embedded from '../../src/embedded/open.ts';
import { scratchDirectory } from '../archive/fake-cluster.ts';
import { run } from '../cli/program.ts';
import { isFirstOrNewest, load, recordedFile, releasesFrom, workingTree } from './support/builds.js';
import { archivedEntries } from './support/record-archive.js';

const { open } = (await load(workingTree, 'embedded/open.js')) as typeof Embedded;
const { followBackup, restoreArchive } = (await load(workingTree, 'archive/backup.js')) as typeof Backup;

describe.each(releasesFrom('2c9f3268'))('%s', (commit) => {
  let directory: string;
  let archive: string;
  /** Three for each chain. */
  let points: { at: string; entries: object[] }[];

  beforeEach(() => {
    directory = scratchDirectory();
    archive = join(directory, 'archive');
    execFileSync('tar', ['--no-same-owner', '-xzf', recordedFile(commit, 'archive.tar.gz'), '-C', directory]);
    ({ points } = JSON.parse(readFileSync(join(directory, 'expected.json'), 'utf8')) as { points: typeof points });
  });

  async function entriesAt(at: string | Date) {
    await using store = await open(scratchDirectory(), { timeoutMs: 60_000 });
    await restoreArchive(store, archive, { at, credentials: true, pauseTtls: true });
    expect(await store.auth.listTokens()).toMatchObject([{ name: 'app', roles: ['app'] }]);
    return await archivedEntries(store);
  }

  test('it verifies, and every point restores', async () => {
    expect(await run(['backup', archive, '--verify'])).toMatchObject({ code: 0 });
    expect(points).toHaveLength(9);
    for (const { at, entries } of points) expect(await entriesAt(at), at).toEqual(entries);
  });

  if (isFirstOrNewest(commit, '2c9f3268')) {
    test('a corrupt second base is bypassed from the first', async () => {
      const bases = readdirSync(archive, { recursive: true, encoding: 'utf8' }).filter((name) =>
        name.includes('.base.'),
      );
      expect(bases).toHaveLength(3);
      truncateSync(join(archive, bases.toSorted()[1]!), 20);
      expect(await entriesAt(points[5]!.at)).toEqual(points[5]!.entries);
    });
  }

  test('the backup of its store continues in it, and keeps the released points', async () => {
    await using store = await open(join(directory, 'store'), { timeoutMs: 60_000 });
    const backup = followBackup(store, archive, { keep: '3000d', credentials: true, onError: () => undefined });
    await store.increment('counter');
    const at = await backup.flush().finally(() => backup.close());
    expect(await entriesAt(at)).toEqual(await archivedEntries(store));
    expect(await entriesAt(points[0]!.at)).toEqual(points[0]!.entries);
    expect(await run(['backup', archive, '--verify'])).toMatchObject({ code: 0 });
  });
});
