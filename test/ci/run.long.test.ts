/** Runs `.ci/run` in a small project, with stubs for npm and for the programs that it would install. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { skipWithout } from '../system.ts';
import { createSmallProject } from './small-project.ts';

const project = createSmallProject();
const suffixes = ['long', 'long-serial', 'long-simulated'];

function write(path: string, text: string): void {
  mkdirSync(dirname(join(project, path)), { recursive: true });
  writeFileSync(join(project, path), text, { mode: 0o755 });
}

function replace(path: string, text: string): void {
  const original = readFileSync(join(project, path), 'utf8');
  onTestFinished(() => write(path, original));
  write(path, text);
}

function shell(command: string) {
  const env = { ...process.env, PATH: `${project}/stubs:${process.env['PATH']}`, NO_COLOR: '1' };
  const { status, stdout, stderr } = spawnSync(command, { cwd: project, env, shell: true, encoding: 'utf8' });
  return { status, output: stdout + stderr };
}

/** The test fails if `FAILING` names its suffix, so that no file has to change. */
const rotatedTest = (suffix: string) =>
  `import { expect, test } from 'vitest'; test('rotated', () => expect(process.env.FAILING).not.toBe('${suffix}'));`;

beforeEach(() => skipWithout('Linux'));
beforeAll(() => {
  if (process.platform !== 'linux') return;
  const programs = ['npm', 'apt-get', 'dpkg-deb', 'sudo', 'strace', 'cc', 'curl', 'jq', 'python3', 'fish', 'zsh'];
  for (const program of [...programs, 'promtool']) write(`stubs/${program}`, '#!/bin/sh\n');
  for (const suffix of suffixes) write(`test/rotated.${suffix}.test.ts`, rotatedTest(suffix));
  const commit = 'git -c user.name=test -c user.email=test@example.com commit -q';
  const old = 'GIT_COMMITTER_DATE=2020-01-01T00:00:00Z';
  expect(shell(`git init -q && git add . && ${old} ${commit} -m Old && ${commit} --allow-empty -m New`).status).toBe(0);
});
afterAll(() => rmSync(project, { recursive: true, force: true }));

test('a run prints why it has each file, passes, and logs what each file cost', () => {
  const { status, output } = shell('TEST_LOG=$PWD/tests.log bash .ci/run');
  for (const suffix of suffixes) expect(output).toContain(`test/rotated.${suffix}.test.ts  (rotation)`);
  expect(output).toMatch(/\n3 passed, 0 failed, 0 skipped\n/);
  expect(status).toBe(0);

  expect(readFileSync(join(project, 'tests.log'), 'utf8').match(/"cpuMs":\d/g)).toHaveLength(3);
  replace('config/test/ci/durations.json', '{ "test/deleted.long.test.ts": 1 }');
  expect(shell('node config/test/ci/record-durations.ts tests.log')).toEqual({ status: 0, output: '' });
  const durations = JSON.parse(readFileSync(join(project, 'config/test/ci/durations.json'), 'utf8')) as object;
  expect(Object.keys(durations)).toEqual(suffixes.map((suffix) => `test/rotated.${suffix}.test.ts`).toSorted());
});

test.each(suffixes)('a failure in a rotated %s test fails the run', (suffix) => {
  const { status, output } = shell(`FAILING=${suffix} bash .ci/run`);
  expect(output).toContain(`FAILED test/rotated.${suffix}.test.ts`);
  expect(status).toBe(1);
});

test('a program that is missing after its installation fails the run', () => {
  replace('stubs/fish', '#!/bin/sh\nexit 127\n');
  const { status, output } = shell('bash .ci/run');
  expect(output).toContain('fish is missing');
  expect(output).not.toContain('npm test');
  expect(status).toBe(1);
});

test('uncommitted files and recent commits count as changed', () => {
  replace('test/rotated.long.test.ts', '');
  const changed = (flags = '') => shell(`node config/test/ci/plan.ts ${flags}`).output.match(/\S+(?= {2}\(changed\))/g);
  expect(changed()).toEqual(['test/rotated.long.test.ts']);
  shell('git -c user.name=test -c user.email=test@example.com commit -qm Change test/rotated.long.test.ts');
  onTestFinished(() => void shell('git reset -q HEAD~'));
  expect(changed()).toEqual(['test/rotated.long.test.ts']);
  expect(changed('--since HEAD')).toBeNull();
});

test.each([
  ['--everything', 'The options are --all and --since'],
  ['--since no-such-commit', 'the changed files are unknown'],
])('%s is refused', (flags, message) => {
  const { status, output } = shell(`bash .ci/run ${flags}`);
  expect([status, output]).toEqual([2, expect.stringContaining(message)]);
});
