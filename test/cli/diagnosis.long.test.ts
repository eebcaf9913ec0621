/** The commands of a diagnosis on a terminal, and with the names that their reports show. */
import { spawn, spawnSync } from 'node:child_process';
import { describe, expect, it, onTestFinished } from 'vitest';
import { ok, startStub } from '../client/support/stub-node.ts';
import { runInProcess } from './in-process.ts';
import { Shell } from './shell.ts';

const shell = new Shell();
const flotilla = (...words: string[]) =>
  runInProcess(words, { environment: { FLOTILLA_SERVER: shell.environment['FLOTILLA_SERVER']! } });

it('a command takes the name of a token for its id, unless several have it', async () => {
  const create = (name: string) => shell.store.auth.createToken({ name, roles: ['monitor'] });
  const { id } = await create('shop');
  for (const words of [
    'token limit shop --rate 5',
    'token get shop',
    'token rotate shop',
    'lease revoke --owner shop',
  ]) {
    const { code, stdout } = await flotilla(...words.split(' '), '--json');
    expect([words, code, stdout]).toEqual([words, 0, expect.stringContaining(id)]);
  }
  const twin = await create('shop');
  const ambiguous = await flotilla('token', 'revoke', 'shop');
  expect(ambiguous).toMatchObject({ code: 2, stderr: expect.stringContaining(twin.id) as unknown });
  expect((await flotilla('token', 'revoke', twin.id)).code).toBe(0);
  expect((await flotilla('token', 'revoke', 'shop')).code).toBe(0);
  expect((await flotilla('token', 'revoke', 'shop')).code).toBe(3);
});

it('a command takes a name that looks like an id, unless it is the id of another token', async () => {
  const create = (name: string) => shell.store.auth.createToken({ name, roles: ['monitor'] });
  const { id, name } = await create('0123456789abcdef');
  await create(id);
  for (const words of [`token get ${name}`, `lease revoke --owner ${name}`, `token get ${id}`]) {
    const { stdout } = await flotilla(...words.split(' '), '--json');
    expect(stdout, words).toMatch(new RegExp(`"(id|owner)":"${id}"`));
  }
});

it('the id of a revoked token that still owns leases wins over a name', async () => {
  const owner = '00000000000000aa';
  const tokens = [{ id: '00000000000000bb', name: owner, roles: [], createdAt: new Date(0) }];
  const stub = await startStub(({ method }) => ok(method === 'GET' ? { tokens } : { revoked: 1 }));
  onTestFinished(() => stub.close());
  const { stdout } = await flotilla('lease', 'revoke', '--owner', owner, '--json', '--server', stub.url);
  expect(JSON.parse(stdout)).toEqual({ owner, revoked: 1 });
});

describe.runIf(spawnSync('script', ['-V']).status === 0)('top on a terminal', () => {
  it('fits the width with --once', async () => {
    await shell.store.set(`${'long-folder/'.repeat(10)}order-1`, 'v');
    const command = `script -qc 'stty cols 80; "$NODE" "$PROGRAM" top long- --once --last 1m' /dev/null`;
    let stdout = '';
    await expect.poll(async () => ({ stdout } = await shell.run(command)).stdout).toContain('order-1');
    expect(stdout).not.toMatch(/.{81}/);
  });

  it.each(['q', '\x03'])('ends at the key %j, and restores the terminal', async (key) => {
    const command = 'trap : INT; "$NODE" "$PROGRAM" top; echo "code $?"; stty -a';
    const terminal = spawn('script', ['-qc', command, '/dev/null'], { env: { ...shell.environment, TERM: 'xterm' } });
    onTestFinished(() => void terminal.kill('SIGKILL'));
    let shown = '';
    terminal.stdout.on('data', (chunk: Buffer) => (shown += chunk.toString()));
    await expect.poll(() => shown).toContain('open watches');
    terminal.stdin.write(key);
    await expect.poll(() => shown).toMatch(/code 0.* icanon/s);
  });
});
