/** The command that npm installs gives a node its runtime settings, and keeps its signals and exit status. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, describe, expect, onTestFinished, test } from 'vitest';
import manifest from '../../package.json' with { type: 'json' };
import { nodeEnvironment, nodeFlags } from '../../src/testing/node-process.ts';
import { freePorts } from '../../src/testing/ports.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));
const realCommand = join(root, manifest.bin.flotilla);

/** A copy of the command beside a stand-in for the program, linked as npm links it. */
const project = mkdtempSync(join(tmpdir(), 'flotilla-command-'));
const command = join(project, 'a link');
cpSync(realCommand, join(project, 'command.js'));
symlinkSync(join(project, 'command.js'), command);
writeFileSync(join(project, 'package.json'), '{ "type": "module" }');
writeFileSync(
  join(project, 'flotilla.js'),
  `const { pid, argv, execArgv, env } = process;
  if (argv.includes('--wait')) {
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => console.log(signal));
    setInterval(() => undefined, 1000);
  }
  console.log(JSON.stringify({ pid, words: argv.slice(1), execArgv, env }));
  process.exitCode = 74;`,
);
afterAll(() => rmSync(project, { recursive: true }));

const withoutExecve = { NODE_OPTIONS: '--import=data:text/javascript,process.execve=undefined' };

const parse = (text: string) => JSON.parse(text) as { pid: number; execArgv: string[]; env: NodeJS.ProcessEnv };

function run(words: string[], environment = {}) {
  const env = { PATH: process.env['PATH'], ...environment };
  const { pid, status, stdout, stderr } = spawnSync(command, words, { env, encoding: 'utf8' });
  return { pid, status, stderr, seen: parse(stdout) };
}

function start(file: string, words: string[], environment: object) {
  const child = spawn(file, words, { env: { PATH: process.env['PATH'], ...environment } });
  onTestFinished(() => void child.kill('SIGKILL'));
  let printed = '';
  child.stdout.on('data', (chunk: Buffer) => (printed += chunk.toString()));
  // The event waits for every process that holds the output.
  return { child, closed: once(child, 'close'), printed: () => printed };
}

test('its first line names a program that Windows has, in a way that BusyBox understands', () => {
  expect(readFileSync(realCommand, 'utf8')).toMatch(/^#!\/usr\/bin\/env node\n/);
});

test.each([[['get', 'start']], [['start', '--config', '/dev/fd/3']], [['start', '--data', '\uFFFD']]])(
  '%j runs without a restart',
  (words) => {
    const { pid, seen } = run(words);
    expect(seen).toMatchObject({ pid, execArgv: [], words: [command, ...words] });
  },
);

test('a node keeps the process id wherever Node.js can replace its process', () => {
  const { pid, seen } = run(['start']);
  expect([seen.pid === pid, seen.execArgv]).toEqual(['execve' in process, nodeFlags]);
});

describe.each([
  ['on this Node.js', {}],
  ['on a Node.js that cannot replace its process', withoutExecve],
])('%s', (_, environment) => {
  test('a node gets its flags, variables and arguments, and gives its exit code', () => {
    const words = ['start', 'a b', '$HOME', '*'];
    const seen = { execArgv: nodeFlags, env: nodeEnvironment, words: [command, ...words] };
    expect(run(words, environment)).toMatchObject({ status: 74, stderr: '', seen });
    expect(run(words, { ...environment, UV_THREADPOOL_SIZE: '3' }).seen.env['UV_THREADPOOL_SIZE']).toBe('3');
  });

  test('a node gets each signal, and ends when the command is killed', async () => {
    const { child, closed, printed } = start(command, ['start', '--wait'], environment);
    await expect.poll(printed).toContain('execArgv');
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
      child.kill(signal);
      await expect.poll(printed).toContain(signal);
    }
    child.kill('SIGKILL');
    expect(await closed).toEqual([null, 'SIGKILL']);
  });

  test('the command ends by the signal that has ended its node', async () => {
    const { closed, printed } = start(command, ['start', '--wait'], environment);
    await expect.poll(printed).toMatch(/}\n/);
    process.kill(parse(printed()).pid, 'SIGUSR2');
    expect(await closed).toEqual([null, 'SIGUSR2']);
  });

  test('a real node starts, and stops cleanly', async () => {
    const [port, peerPort] = await freePorts(2);
    const data = mkdtempSync(join(project, 'data-'));
    const words = ['start', '--data', data, '--port', `${port}`, '--peer-port', `${peerPort}`];
    const { child, closed, printed } = start(realCommand, words, environment);
    await expect.poll(printed).toContain('ready nodeId=');
    child.kill('SIGTERM');
    expect(await closed).toEqual([0, null]);
  });
});
