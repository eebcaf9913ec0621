/** Tests the output and exit codes of `npm run check-history`. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { formatOperation } from './format-operation.ts';
import type { Operation } from '../tools/history/types.ts';
import { runTool, type Finished } from '../cli/program.ts';
import { get, put } from './build.ts';
import { linearizableHistory, seeded } from './generator.ts';

let directory: string;
beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'flotilla-check-'));
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

const lines = (operations: readonly Operation[]): string => operations.map(formatOperation).join('');

function file(content: string): string {
  writeFileSync(join(directory, 'history.jsonl'), content);
  return 'history.jsonl';
}

function check(...words: readonly string[]): Promise<Finished> {
  return runTool(['check-history', ...words], { cwd: directory });
}

const stale = [put('one', [0, 1]), put('two', [2, 3]), get('two', [4, 5]), get('one', [6, 7])];

test('a linearizable history exits with 0 and a summary', async () => {
  const shape = { operations: 1500, clients: 5, keys: 3, unknownShare: 0.05, deleteShare: 0.1 };
  const finished = await check(file(lines(linearizableHistory(shape, seeded(1)))));
  expect(finished).toMatchObject({ code: 0, stderr: '' });
  expect(finished.stdout).toMatch(/^history\.jsonl: linearizable: 1,500 operations on 3 keys, checked in [0-9]+ ms\n$/);
});

test('a violation exits with 1, and prints the key and the operations', async () => {
  expect(await check(file(lines(stale)))).toEqual({
    code: 1,
    stderr: '',
    stdout: [
      'history.jsonl: not linearizable',
      'key "k" is not linearizable: a get returned a value that had already been overwritten or deleted',
      '  [6, 7] 1 get -> "one"',
      'conflicts with:',
      '  [2, 3] 1 put "two" -> done',
      'valid ordering up to this point:',
      '  [0, 1] 1 put "one" -> done',
      '  [2, 3] 1 put "two" -> done',
      '  [4, 5] 1 get -> "two"',
      '',
    ].join('\n'),
  });
});

test('a timeout exits with 1, and is not reported as a pass', async () => {
  const shape = { operations: 20_000, clients: 10, keys: 1, unknownShare: 0.05, deleteShare: 0.1 };
  const finished = await check('--seconds', '0', file(lines(linearizableHistory(shape, seeded(1)))));
  expect(finished).toMatchObject({ code: 1, stderr: '' });
  expect(finished.stdout).toMatch(
    /^history\.jsonl: undecided after .*: the time limit \(--seconds\) or step limit was reached for keys "k0"\n$/,
  );
});

test('- reads standard input', async () => {
  const { code, stdout } = await runTool(['check-history', '-'], { input: lines(stale.slice(0, 3)) });
  expect(stdout).toMatch(/^standard input: linearizable: 3 operations on 1 key, checked in [0-9]+ ms\n$/);
  expect(code).toBe(0);
});

test.each([
  ['no file named', [], "flotilla: missing required argument 'history'\n"],
  ['a missing file', ['absent.jsonl'], 'flotilla: absent.jsonl: no such file\n'],
  ['a directory', ['.'], 'flotilla: .: EISDIR: illegal operation on a directory, read\n'],
  [
    'an invalid time',
    ['--seconds', 'soon', 'x'],
    "flotilla: option '--seconds <seconds>' argument 'soon' is invalid. Expected a number of seconds.\n",
  ],
])('%s is a usage error and exits with 2', async (_, words, stderr) => {
  expect(await check(...words)).toEqual({ code: 2, stdout: '', stderr });
});

test.each([
  [
    'a malformed line',
    `${lines(stale)}{"op":\n`,
    'flotilla: history.jsonl, line 5: invalid JSON; expected one complete object per line, without comments, trailing commas or NaN\n',
  ],
  ['an empty file', '\n', 'flotilla: history.jsonl: the history contains no operations\n'],
])('%s is not a history and exits with 2', async (_, content, stderr) => {
  expect(await check(file(content))).toEqual({ code: 2, stdout: '', stderr });
});

test.each([
  ['line 2: it has too many JSON values', () => `\n{"then":[${'{},'.repeat(24 * 1024 * 1024)}{}]}`],
  ['line 1: it is larger than 86 MiB', () => 'x'.repeat(90_200_000)],
])('a line that would exhaust the heap is refused: %s', async (problem, content) => {
  const environment = { NODE_OPTIONS: '--max-old-space-size=512' };
  const { code, stderr } = await runTool(['check-history', '-'], { input: content(), environment });
  expect([code, stderr]).toEqual([2, expect.stringContaining(problem)]);
});

test('the limits apply to each line', async () => {
  const fields = { process: 1, op: 'get', key: 'k', input: null, output: null, call: 0, return: 1, outcome: 'ok' };
  // Together, the fields that the checker does not know would not fit the heap.
  const input = `${JSON.stringify(fields).slice(0, -1)},"trace":[${'{},'.repeat(100_000)}{}]}\n`.repeat(30);
  const environment = { NODE_OPTIONS: '--max-old-space-size=96' };
  const { code, stdout } = await runTool(['check-history', '-'], { input, environment });
  expect([code, stdout]).toEqual([0, expect.stringContaining('30 operations')]);
});
