/** The search for a user's command. Windows' rules depend only on names, so every system checks them. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { findStartProblem } from '../../src/cli/child/start-failure.ts';

const root = mkdtempSync(join(tmpdir(), 'flotilla-search-'));
afterAll(() => rmSync(root, { recursive: true }));

function directoryWith(name: string, files: readonly string[], mode: number): string {
  const directory = join(root, name);
  mkdirSync(directory);
  for (const file of files) writeFileSync(join(directory, file), '', { mode });
  return directory;
}

const first = directoryWith('first', ['text', 'tool', 'npm', 'npm.cmd', 'both.cmd', 'old.bat'], 0o644);
const second = directoryWith('second', ['tool', 'node.exe', 'both.exe'], 0o755);

describe.skipIf(process.platform === 'win32')('with file modes, which Windows lacks', () => {
  it.each([
    ['tool', undefined],
    ['text', 'not_executable'],
    ['missing', 'not_found'],
    ['./tool', 'not_found'],
  ])('%s in PATH gives %s', (file, problem) => {
    expect(findStartProblem(file, { isWindows: false, path: first + delimiter + second })).toBe(problem);
  });

  it('needs PATH only for a bare name', () => {
    const files = ['missing', join(second, 'tool'), join(first, 'tool'), second];
    const problems = files.map((file) => findStartProblem(file, { isWindows: false, path: undefined }));
    expect(problems).toEqual([undefined, undefined, 'not_executable', 'not_executable']);
  });
});

it.each([
  ['node', undefined],
  ['node.exe', undefined],
  ['both', undefined],
  ['npm', 'batch_file'],
  ['npm.cmd', 'batch_file'],
  ['old', 'batch_file'],
  ['tool', 'not_found'],
  ['missing.cmd', 'not_found'],
])('on Windows, %s gives %s', (file, problem) => {
  expect(findStartProblem(file, { isWindows: true, path: `${first}${delimiter}"${second}"` })).toBe(problem);
});
