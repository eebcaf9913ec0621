/** What `backup` and `restore` print and refuse. `test/server/service/restore/defaults.long.test.ts` has the rules. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { readBackup } from '../../src/api/backup/reader.ts';
import { backupOf, record } from '../api/backup/support.ts';
import { scratchDirectory } from '../archive/fake-cluster.ts';
import { startFront } from '../server/http/start-front.ts';
import { runInProcess } from './in-process.ts';

test('a backup has the roles and tokens, unless --no-credentials omits them', async () => {
  const front = await startFront();
  onTestFinished(() => front.close());
  const roles = [{ name: 'app', read: ['YQ=='], write: [] }];
  front.node.auth.policy = { ...front.node.auth.policy, roles };
  const file = join(scratchDirectory(), 'b.gz');
  const backUp = async (...flags: string[]) => {
    const { stdout, stderr } = await runInProcess(['backup', file, ...flags, '--server', front.baseUrl]);
    return { stdout, stderr, roles: (await readBackup([readFileSync(file)])).header.credentials?.roles };
  };
  expect(await backUp()).toEqual({ stdout: expect.stringContaining('includes 1 role') as unknown, stderr: '', roles });
  expect(await backUp('--no-credentials')).toMatchObject({ stderr: '', roles: undefined });
});

test.each([
  [[], /^restored 1 key .*\nskipped 1 key that expired since the backup\n$/s],
  [['--pause-ttls'], /^restored 2 keys .*\n.*generation 2\n$/],
])('a restore with %j says what has expired', async (flags, expected) => {
  const file = join(scratchDirectory(), 'b.gz');
  writeFileSync(file, await backupOf([record('session', 'v', { ttlMs: 1000 }), record('user', 'v')]));
  const { code, stdout } = await runInProcess(['restore', file, ...flags, '--data', scratchDirectory()]);
  expect([code, stdout]).toEqual([0, expect.stringMatching(expected)]);
});

test.each([
  'backup file --verify --cluster ab',
  'backup file --verify --no-credentials',
  'restore file --credentials-only --no-credentials',
  'restore file --credentials-only --pause-ttls',
  'restore --abort --pause-ttls',
])('"%s" is refused, because it would ignore an option', async (words) => {
  const { code, stderr } = await runInProcess([...words.split(' '), '--data', scratchDirectory()]);
  expect([code, stderr]).toEqual([2, expect.stringMatching(/--(?:cluster|no-credentials|pause-ttls)/)]);
});
