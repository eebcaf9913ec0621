/** What SIGHUP does to commands that keep running, with and without a terminal. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { freePortBlock, isPortFree } from '../../src/testing/ports.ts';
import { start, type Running } from './program.ts';
import { Shell } from './shell.ts';

const shell = new Shell();
const pathOf = (name: string): string => join(shell.directory, name);
const textOf = (name: string): string => (existsSync(pathOf(name)) ? readFileSync(pathOf(name), 'utf8') : '');

function startDetached(words: readonly string[]): Running {
  const environment = { FLOTILLA_SERVER: shell.environment['FLOTILLA_SERVER']! };
  const running = start(words, { environment, cwd: shell.directory, detached: true });
  onTestFinished(async () => {
    running.child.kill();
    await running.finished;
  });
  return running;
}

/** A shell sends it to the whole process group. */
const hangUp = ({ child }: Running) => process.kill(-child.pid!, 'SIGHUP');

describe('without a terminal', () => {
  it.each(['start', 'dev'])('%s keeps serving', async (command) => {
    const port = await freePortBlock([0, 100]);
    const own = command === 'dev' ? ['--nodes', '1', '--partitions', '1'] : ['--peer-port', String(port + 100)];
    const running = startDetached([command, '--port', String(port), '--data', command, ...own]);
    await running.prints(/ready/i);
    hangUp(running);
    expect((await shell.run(`flotilla put k v --timeout 30s --server 127.0.0.1:${port}`)).code).toBe(0);
    expect(running.stdout() + running.stderr() + textOf('dev/n1.log')).not.toContain('stopping');
  });

  it.each([
    ['watch --key k --initial', () => shell.store.set('k', 'later')],
    ['elect e --observe', () => shell.store.lock('e', { value: 'later' })],
  ])('%s keeps printing', async (words, change) => {
    const running = startDetached(words.split(' '));
    await running.prints(/\n/);
    hangUp(running);
    await change();
    await running.prints(/later/);
  });

  it("lock passes a supervisor's signal on to its command", async () => {
    const running = startDetached(['lock', 'supervised', '--', 'sh', '-c', 'echo started; exec sleep 100']);
    await running.prints(/started/);
    hangUp(running);
    expect((await running.finished).code).toBe(129);
  });
});

describe.runIf(spawnSync('script', ['-V']).status === 0)('when the terminal closes', () => {
  /** The command leads the terminal's session, so the kernel sends it the signal. */
  function openTerminal(command: string): { shown: () => string; close: () => Promise<unknown> } {
    const options = { cwd: shell.directory, env: shell.environment };
    const terminal = spawn('script', ['-qc', `exec ${command}`, '/dev/null'], options);
    const exited = once(terminal, 'exit');
    let shown = '';
    terminal.stdout.on('data', (chunk: Buffer) => (shown += chunk.toString()));
    const close = async (): Promise<void> => {
      terminal.kill('SIGKILL');
      await exited;
    };
    onTestFinished(close);
    return { shown: () => shown, close };
  }
  const holderOf = async (name: string) => (await shell.store.locks.get(name)).holder;

  it('a node that prints to it stops', async () => {
    const port = await freePortBlock([0, 100]);
    const terminal = openTerminal(`"$NODE" "$PROGRAM" start --data shown --port ${port} --peer-port ${port + 100}`);
    await expect.poll(terminal.shown).toContain('ready nodeId');
    await terminal.close();
    await expect.poll(() => isPortFree(port + 100)).toBe(true);
  });

  it('a node that logs to a file outlives it, and later stops cleanly', async () => {
    const port = await freePortBlock([0, 100]);
    const node = `"$NODE" "$PROGRAM" start --data logged --port ${port} --peer-port ${port + 100}`;
    const script = `trap "" HUP; exec 3<&0; ${node} <&3 >node.log 2>&1 & echo $! >pid; wait $!; echo $? >code`;
    const terminal = openTerminal(`sh -c '${script}'`);
    await expect.poll(() => textOf('node.log')).toMatch(/ready/i);
    await terminal.close();
    const put = await shell.run(`flotilla put k v --timeout 30s --server 127.0.0.1:${port}`);
    process.kill(Number(textOf('pid')));
    await expect.poll(() => textOf('code')).not.toBe('');
    expect([put.code, textOf('code')]).toEqual([0, '0\n']);
  });

  it('a lock is released, even if the output is redirected', async () => {
    const terminal = openTerminal('"$NODE" "$PROGRAM" lock typed --ttl 1h >token 2>&1');
    await expect.poll(() => textOf('token')).not.toBe('');
    await terminal.close();
    await expect.poll(() => holderOf('typed')).toBeUndefined();
  });

  it('the command of a lock under nohup runs to its end', async () => {
    const job = 'echo started; while [ -e running ]; do sleep 0.05; done; echo finished';
    writeFileSync(pathOf('running'), '');
    const terminal = openTerminal(`nohup "$NODE" "$PROGRAM" lock job -- sh -c '${job}'`);
    await expect.poll(() => textOf('nohup.out')).toContain('started');
    await terminal.close();
    await expect.poll(() => textOf('nohup.out')).toContain('the terminal has closed');
    expect(await holderOf('job')).toBeDefined();
    await shell.run('rm running');
    await expect.poll(() => holderOf('job')).toBeUndefined();
    expect(textOf('nohup.out')).toContain('finished');
  });
});

it('the systemd unit restarts a node that a stray signal has stopped', () => {
  const unit = readFileSync(new URL('../../config/deploy/flotilla@.service', import.meta.url), 'utf8');
  expect(unit).toMatch(/^Restart=always$/m);
});
