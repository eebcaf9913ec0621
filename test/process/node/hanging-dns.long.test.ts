/** Real lookups that never return, more of them than Node.js runs at a time. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, expect, it, onTestFinished } from 'vitest';
import { startStub, written } from '../../client/support/stub-node.ts';

const pathOf = (path: string): string => fileURLToPath(new URL(path, import.meta.url));
const directory = mkdtempSync(join(tmpdir(), 'flotilla-dns-'));
const shim = join(directory, 'hanging-dns.so');
await promisify(execFile)('cc', ['-shared', '-fPIC', '-o', shim, pathOf('hanging-dns.c'), '-ldl']);
const node = await startStub(() => written);
const servers = ['dead1', 'dead2', 'dead3', 'good'].map((name) => node.url.replace('127.0.0.1', `${name}.test`)).join();

afterAll(async () => {
  await node.close();
  rmSync(directory, { recursive: true });
});

function start(words: readonly string[]) {
  const env = { ...process.env, LD_PRELOAD: shim };
  const child = spawn(process.execPath, words, { env, stdio: ['ignore', 'pipe', 'inherit'] });
  onTestFinished(() => void child.kill('SIGKILL'));
  return child;
}

it('a command reaches the name that resolves, and exits', async () => {
  const command = start([
    pathOf('../../../dist/flotilla.js'),
    'put',
    'k',
    'v',
    '--server',
    servers,
    '--timeout',
    '30s',
  ]);
  expect(await once(command, 'exit')).toEqual([0, null]);
});

it("the client reaches it although the application's own lookups occupy every thread", async () => {
  const program = `
    for (const name of ['dead8.test', 'dead9.test']) require('node:dns').lookup(name, () => {});
    const { connect } = require(${JSON.stringify(pathOf('../../../dist/client/connect.js'))});
    connect('${servers}', { timeoutMs: 30000 }).set('k', 'v').then(() => 'stored', String).then(console.log);`;
  expect(String(await once(start(['-e', program]).stdout, 'data'))).toBe('stored\n');
});
