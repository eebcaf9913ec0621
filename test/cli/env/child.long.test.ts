/** `flotilla env PREFIX -- COMMAND` behaves like the command itself, in a script and on a terminal. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { start } from '../program.ts';
import { Shell } from '../shell.ts';

const shell = new Shell();

/** Prints each signal that it gets, and ends at SIGTERM. */
const listener = `
  for (const name of ['SIGINT', 'SIGHUP', 'SIGQUIT', 'SIGUSR1', 'SIGUSR2']) process.on(name, () => console.log(name));
  process.on('SIGTERM', () => process.exit(7));
  setInterval(() => undefined, 1000);
  console.log('ready ' + process.ppid);`;

beforeAll(async () => {
  await shell.store.set('app/db/host', 'db1');
  await shell.store.set('odd/text', 'a\x1b[2J\u202eb');
  await shell.store.set('unsafe/node/options', '--inspect');
  writeFileSync(join(shell.directory, 'listener.js'), listener);
});

it.each([
  ['export DB_HOST=old KEPT=yes; flotilla env app/ -- printenv DB_HOST KEPT', 0, 'db1\nyes\n'],
  ['eval "$(flotilla env app/)"; printenv DB_HOST', 0, 'db1\n'],
  ['echo input | flotilla env app/ -- cat', 0, 'input\n'],
  [`flotilla env app/ -- printf '%s,' --json '' -h --version '$DB_HOST'`, 0, '--json,,-h,--version,$DB_HOST,'],
  [`flotilla env app/ -- sh -c 'exit 9'`, 9, ''],
  [`flotilla env app/ -- sh -c 'kill -KILL $$'`, 137, ''],
  ['flotilla env app/ -- missing-program', 127, ''],
  ['flotilla env unsafe/ -- echo ran', 2, ''],
  ['flotilla env none/ -- echo ran', 3, ''],
  ['flotilla env none/ --allow-empty -- echo ran', 0, 'ran\n'],
])('%s', async (script, code, stdout) => {
  expect(await shell.run(script)).toMatchObject({ code, stdout });
});

it('reads an embedded store, which the command can then open', async () => {
  const script = `mkdir store; flotilla export app/ | flotilla import - --data store >/dev/null
    flotilla env app/ --data store -- sh -c '"$NODE" "$PROGRAM" put copy "$DB_HOST" --data store >/dev/null'`;
  expect(await shell.run(script)).toEqual({ code: 0, stdout: '', stderr: '' });
  expect((await shell.run('flotilla get copy --data store')).stdout).toBe('db1');
});

function startListener() {
  const environment = { FLOTILLA_SERVER: shell.environment['FLOTILLA_SERVER']! };
  const words = ['env', 'app/', '--', process.execPath, 'listener.js'];
  const running = start(words, { environment, cwd: shell.directory, detached: true });
  onTestFinished(() => void running.child.kill('SIGKILL'));
  return running;
}

it('passes signals on, and waits for the command', async () => {
  const running = startListener();
  await running.prints(/ready/);
  for (const signal of ['SIGINT', 'SIGHUP', 'SIGQUIT', 'SIGUSR1', 'SIGUSR2'] as const) {
    running.child.kill(signal);
    await running.prints(new RegExp(signal));
  }
  running.child.kill('SIGTERM');
  expect(await running.finished).toMatchObject({ code: 7, stderr: '' });
});

it('takes the command with it if it is killed', async () => {
  const running = startListener();
  await running.prints(/ready/);
  running.child.kill('SIGKILL');
  // The output closes only when the command has ended too.
  expect((await running.finished).code).toBe(null);
});

describe.runIf(spawnSync('script', ['-V']).status === 0)('on a terminal', () => {
  function openTerminal(words: string, wrapper = '') {
    const line = `exec ${wrapper} "$NODE" "$PROGRAM" env ${words}`;
    const terminal = spawn('script', ['-qec', line, '/dev/null'], { cwd: shell.directory, env: shell.environment });
    onTestFinished(() => void terminal.kill('SIGKILL'));
    let shown = '';
    terminal.stdout.on('data', (chunk: Buffer) => (shown += chunk.toString()));
    const flotillaPid = async (): Promise<number> => {
      await expect.poll(() => shown).toMatch(/ready \d+\r\n/);
      return Number(/ready (\d+)/.exec(shown)![1]);
    };
    return { input: terminal.stdin, shown: () => shown, closed: once(terminal, 'close'), flotillaPid };
  }

  it('control characters are escaped', async () => {
    const terminal = openTerminal('odd/');
    await terminal.closed;
    expect(terminal.shown()).toBe("export TEXT='a\\u001b[2J\\u202eb'\r\n");
  });

  it('the command can ask for a password', async () => {
    const terminal = openTerminal(`app/ -- sh -c 'read word </dev/tty && echo "$word@$DB_HOST"'`);
    terminal.input.write('secret\n');
    await terminal.closed;
    expect(terminal.shown()).toContain('secret@db1');
  });

  it('Ctrl-C reaches the command once', async () => {
    // With Flotilla as its direct child, `script` would stop when Flotilla does.
    const terminal = openTerminal('app/ -- "$NODE" listener.js', `sh -c 'trap : INT; "$@"; exit $?' sh`);
    const pid = await terminal.flotillaPid();
    // While Flotilla is stopped, a second signal cannot merge with the first.
    process.kill(pid, 'SIGSTOP');
    terminal.input.write('\x03');
    await expect.poll(terminal.shown).toContain('SIGINT');
    process.kill(pid, 'SIGCONT');
    process.kill(pid, 'SIGUSR2');
    await expect.poll(terminal.shown).toContain('SIGUSR2');
    process.kill(pid, 'SIGTERM');
    expect(await terminal.closed).toEqual([7, null]);
    expect(terminal.shown().match(/SIGINT/g)).toHaveLength(1);
  });

  it('a background job passes SIGINT on', async () => {
    const terminal = openTerminal('app/ -- "$NODE" listener.js', `sh -mc '"$@" & wait $!' sh`);
    const pid = await terminal.flotillaPid();
    process.kill(pid, 'SIGINT');
    try {
      await expect.poll(terminal.shown).toContain('SIGINT');
    } finally {
      // A background job would outlive its terminal.
      process.kill(pid, 'SIGTERM');
    }
    expect(await terminal.closed).toEqual([7, null]);
  });
});
