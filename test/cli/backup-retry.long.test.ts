/** `flotilla backup FILE` behind a proxy that ends a broken download like a whole one. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { writeBackup } from '../../src/api/backup/writer.ts';
import { ok, startStub, watched } from '../client/support/stub-node.ts';
import { runInProcess } from './in-process.ts';

test('a download that lacks its end is taken again', async () => {
  const cut = { id: '0'.repeat(32), clusterId: 'c', createdAt: new Date().toISOString() };
  const header = { ...cut, generation: 1, revisions: [1], keysMax: 0, bytesMax: 0 };
  const whole = await buffer(writeBackup({ header, batches: [] }));
  const downloads = [whole.subarray(0, -20), whole];
  const node = await startStub(({ url }) =>
    url.pathname === '/v1/backup' ? watched([], (response) => response.end(downloads.shift())) : ok({}),
  );
  onTestFinished(() => node.close());
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-backup-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  const file = join(directory, 'b.gz');

  const { code, stderr } = await runInProcess(['backup', file, '--server', node.url, '--timeout', '60s']);
  expect([code, stderr]).toEqual([0, expect.stringContaining('attempt 1 of 3 failed')]);
  expect(readFileSync(file)).toEqual(whole);
});
