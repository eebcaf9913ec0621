/** No release takes an increment for a whole backup, or ignores a request for one. */
import { createReadStream } from 'node:fs';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { describe, expect, onTestFinished, test } from 'vitest';
import { readBackup } from '../../src/api/backup/reader.ts';
import { connect } from '../../src/client/connect.ts';
import { TestArchive } from '../archive/fake-cluster.ts';
import { run } from '../cli/program.ts';
import { startReleased, useRelease } from './support/upgrade.ts';

describe.each(['ead60f5', '11f499e6'])('%s', (commit) => {
  const release = useRelease(commit);

  test('refuses increments and requests for them, restores a base, and needs no confirmation', async () => {
    const archive = new TestArchive();
    for (const a of '01') await archive.pointWith({ a });
    const [base, increment] = archive.names().map((name) => archive.path(name)) as [string, string];
    const { urls } = await startReleased(release, 1, { nodes: 1 });
    const store = connect(urls, { timeoutMs: 30_000 });
    onTestFinished(() => store.close());

    const { position: since = '' } = (await readBackup(createReadStream(base))).header;
    await expect(buffer(store.backup({ since }))).rejects.toMatchObject({ code: 'feature_not_enabled' });
    await expect(store.restore(createReadStream(increment))).rejects.toMatchObject({ code: 'invalid_backup' });
    const script = join(release, 'dist/flotilla.js');
    const imported = await run(['import', increment, '--server', urls[0]!, '--allow-partial'], { script });
    expect(imported).toMatchObject({ code: 2, stderr: expect.stringContaining('Unknown format') as string });
    expect(await store.restore(createReadStream(base))).toMatchObject({ keys: 1 });
    expect((await store.get('a'))?.text()).toBe('0');

    expect((await readBackup(store.backup({ confirm: true }))).keys).toBe(1);
    await store.confirmBackup();
  });
});
