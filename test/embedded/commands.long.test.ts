/** `flotilla … --data`, with and without a running application. */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { claimDirectory } from '../../src/embedded/directory.ts';
import { open, type Store } from '../../src/embedded/open.ts';
import { lockDirectory } from '../../src/storage/directory/directory-lock.ts';
import { recordedFile } from '../release/support/builds.js';
import { hostPid, root, runNode, scratchDirectory, type Application } from './application.ts';

/** A command that used a server instead would fail on this address. */
function flotilla(...words: string[]): Application {
  return runNode([join(root, 'dist/flotilla.js'), ...words], { env: { FLOTILLA_SERVER: 'not an address' } });
}

async function output(...words: string[]): Promise<string> {
  const { code, stdout, stderr } = await flotilla(...words).exited;
  expect(code, stderr).toBe(0);
  return stdout;
}

async function opened(directory: string): Promise<Store> {
  const store = await open(directory, { timeoutMs: 30_000 });
  onTestFinished(() => store.close());
  return store;
}

/** Leaves what an interrupted restore does. */
async function leaveLocks(directory: string): Promise<void> {
  await (await claimDirectory(directory)).release();
  const unlock = await lockDirectory(directory);
  await unlock();
}

it.each(['running', 'stopped'])('reads, writes, copies and checks the store of a %s application', async (state) => {
  const [directory, files] = [scratchDirectory(), scratchDirectory()];
  const store = await opened(directory);
  await store.set('from/application', 'one');
  if (state === 'stopped') await store.close();
  const data = ['--data', directory, '--timeout', '30s'];
  const [backup, exported] = [join(files, 'backup.gz'), join(files, 'export.jsonl')];

  await output('put', 'from/command', 'two', ...data);
  expect(await output(...data, 'get', 'from/application')).toBe('one');
  expect(await output('scan', 'from/', ...data)).toBe('from/application\nfrom/command\n');
  expect(await output('doctor', ...data)).toMatch(/^ok +reachability/);
  // No address is open, so the status shows none.
  if (state === 'running') expect(await output('status', ...data)).toMatch(/n1 +up +embedded /);
  await output('backup', backup, ...data);
  await output('export', '--output', exported, ...data);
  for (const [command, file] of Object.entries({ restore: backup, import: exported })) {
    const copy = scratchDirectory();
    if (state === 'running') await opened(copy);
    else if (command === 'restore') await leaveLocks(copy);
    else {
      const summary = await output('import', file, '--dry-run', '--data', copy, '--timeout', '30s');
      expect(summary).toBe('would import 2 keys: 2 new, 0 replaced\n');
      expect(readdirSync(copy)).toEqual([]);
    }
    await output(command, file, '--data', copy, '--timeout', '30s');
    expect(await output('get', 'from/command', '--data', copy, '--timeout', '30s')).toBe('two');
  }
});

it('creates nothing where there is no store', async () => {
  const parent = scratchDirectory();
  writeFileSync(join(parent, 'dump'), '');
  const typo = join(parent, 'typo');
  for (const words of [
    ['put', 'key', 'value', '--data', typo],
    ['put', 'key', 'value', '--data', parent],
    ['restore', join(parent, 'dump'), '--data', typo],
    ['restore', join(parent, 'dump'), '--data', parent],
    ['console', '--data', typo],
  ]) {
    const { code, stderr } = await flotilla(...words).exited;
    expect([code, stderr]).toEqual([2, expect.stringContaining('There is no store in')]);
  }
  expect(readdirSync(parent)).toEqual(['dump']);
  expect(await flotilla('get', 'key', '--data', typo, '--server', 'x:1').exited).toMatchObject({
    code: 2,
    stderr: 'flotilla: use either --data or --server, not both\n',
  });
});

it('raises no feature level, unlike an application', async () => {
  const parent = scratchDirectory();
  execFileSync('tar', ['--no-same-owner', '-xzf', recordedFile('996b77d4', 'embedded.tar.gz'), '-C', parent]);
  const directory = join(parent, 'embedded');
  const level = (): number =>
    Number(/"featureLevel": (\d+)/.exec(readFileSync(join(directory, 'identity.json'), 'utf8'))?.[1]);
  await output('put', 'key', 'value', '--data', directory, '--timeout', '30s');
  const { stderr } = await flotilla('increment', 'first/counter', '--data', directory, '--timeout', '30s').exited;
  expect(stderr).toContain('needs feature level 4, but the store is at level 3');
  expect(level()).toBe(3);
  expect((await (await opened(directory)).status()).partitions).toHaveLength(12);
  expect(level()).toBe(6);
});

it('makes way for an application that starts, and goes on watching', async () => {
  const directory = scratchDirectory();
  const first = await opened(directory);
  await first.set('key/before', '');
  await first.close();
  const watch = flotilla('watch', 'key/', '--initial', '--data', directory, '--timeout', '30s');
  await expect.poll(() => watch.printed.stdout).toContain('key/before');
  expect(hostPid(directory)).toBe(watch.child.pid);
  await (await opened(directory)).set('key/after', '');
  await expect.poll(() => watch.printed.stdout).toContain('key/after');
});

it('lets a backup finish while an application waits, but not for ever', async () => {
  const directory = scratchDirectory();
  const first = await opened(directory);
  const noise = (): Uint8Array => crypto.getRandomValues(new Uint8Array(65_536));
  await Promise.all(Array.from({ length: 100 }, (_, n) => first.set(`key/${n}`, noise())));
  await first.close();
  for (const isRead of [true, false]) {
    const { child, exited } = flotilla('backup', '-', '--data', directory);
    await new Promise((resolve) => child.stdout?.once('data', resolve));
    child.stdout?.pause();
    const opening = opened(directory);
    await expect.poll(() => readdirSync(join(directory, 'embedded/run'))).toContain('wanted');
    if (isRead) child.stdout?.resume();
    await (await opening).close();
    child.stdout?.resume();
    expect((await exited).code === 0).toBe(isRead);
  }
});

it('serves the console only below its token, through a change of host', async () => {
  const directory = scratchDirectory();
  const store = await opened(directory);
  const { child, printed, exited } = flotilla('console', '--data', directory);
  await expect.poll(() => printed.stdout).toMatch(/^http:\/\/127\.0\.0\.1:\d+\/[\w-]{32}\/\n$/);
  const url = printed.stdout.trim();
  const page = await fetch(url, { headers: { Accept: 'text/html' } });
  expect(await page.text()).toContain('<html');
  expect((await fetch(`${url}v1/kv/key`, { method: 'PUT', body: 'value' })).status).toBe(201);
  for (const path of ['/', '/v1/kv/key', `/${'x'.repeat(32)}/v1/kv/key`, '//v1/kv/key']) {
    for (const method of ['GET', 'PUT']) expect((await fetch(new URL(url).origin + path, { method })).status).toBe(403);
  }
  await store.close();
  await expect.poll(async () => (await fetch(`${url}v1/kv/key`)).text()).toBe('value');
  child.kill('SIGINT');
  expect((await exited).code).toBe(0);
});
