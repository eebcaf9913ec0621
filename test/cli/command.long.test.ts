/** The command that npm installs gives a node its runtime settings, and keeps its signals and exit status. */
import { spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, describe, expect, test } from 'vitest';
import manifest from '../../package.json' with { type: 'json' };
import { nodeEnvironment, nodeFlags } from '../../src/testing/node-process.ts';
import { expectRestartOfHungNode, nodeWords, start } from './supervisor.ts';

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

const failingExecve = { NODE_OPTIONS: '--import=data:text/javascript,process.execve=()=>{throw(Error())}' };

const parse = (text: string) => JSON.parse(text) as { pid: number; execArgv: string[]; env: NodeJS.ProcessEnv };

function run(words: string[], environment = {}) {
  const env = { PATH: process.env['PATH'], ...environment };
  const { pid, status, stdout, stderr } = spawnSync(command, words, { env, encoding: 'utf8' });
  return { pid, status, stderr, seen: parse(stdout) };
}

test('its first line names a program that Windows has, in a way that BusyBox understands', () => {
  expect(readFileSync(realCommand, 'utf8')).toMatch(/^#!\/usr\/bin\/env node\n/);
});

test.each([[['get', 'start']], [['start', '--config', '/dev/fd/3']]])('%j runs without a restart', (words) => {
  const { pid, seen } = run(words);
  expect(seen).toMatchObject({ pid, execArgv: [], words: [command, ...words] });
});

test('a node gets its variables, but keeps its own thread pool size', () => {
  expect(run(['start']).seen.env).toMatchObject(nodeEnvironment);
  expect(run(['start'], { UV_THREADPOOL_SIZE: '3' }).seen.env['UV_THREADPOOL_SIZE']).toBe('3');
});

describe.each([
  ['on this Node.js', {}, true],
  ['on a Node.js that refuses to replace its process', failingExecve, false],
])('%s', (_, environment, hasSettings) => {
  test('the process that was started is the node, with its arguments and exit code', () => {
    const words = ['start', 'a b', '$HOME', '*'];
    const { pid, ...result } = run(words, environment);
    const seen = { pid, execArgv: hasSettings ? nodeFlags : [], words: [command, ...words] };
    expect(result).toMatchObject({ status: 74, stderr: '', seen });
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

  test('a real node starts, logs once if it lacks its settings, and stops cleanly', async () => {
    const { child, closed, printed, logged } = start(realCommand, await nodeWords(project), environment);
    await expect.poll(printed).toContain('ready nodeId=');
    child.kill('SIGTERM');
    expect(await closed).toEqual([0, null]);
    const lines = logged().trimEnd().split('\n');
    const messages = lines.map((line) => (JSON.parse(line) as { msg: string }).msg);
    const notices = messages.filter((message) => message.includes('memory settings'));
    expect(notices).toEqual(hasSettings ? [] : [expect.stringContaining(join(root, 'src/flotilla.js'))]);
  });
});

test('a supervisor kills and restarts a hung node on a Node.js that cannot replace its process', () =>
  expectRestartOfHungNode(realCommand, project));
