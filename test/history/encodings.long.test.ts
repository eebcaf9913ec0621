/** History files as other tools and platforms save them. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { formatOperation } from './format-operation.ts';
import { get, put } from './build.ts';
import { encodings } from '../cli/encodings.ts';
import { runTool, type Finished } from '../cli/program.ts';

const directory = mkdtempSync(join(tmpdir(), 'flotilla-check-input-'));
afterAll(() => rmSync(directory, { recursive: true }));

const wrongRead = [put('é', [0, 1]), get('è', [2, 3])].map(formatOperation).join('');

function check(content: Uint8Array): Promise<Finished> {
  writeFileSync(join(directory, 'history.jsonl'), content);
  return runTool(['check-history', 'history.jsonl'], { cwd: directory });
}

it.each(encodings)('reads %s and CRLF', async (_, encode) => {
  const { code, stdout } = await check(encode(wrongRead.replaceAll('\n', '\r\n')));
  expect(code).toBe(1);
  expect(stdout).toContain('get -> "è"');
});

it('rejects invalid UTF-8, which would make different values look equal', async () => {
  const { code, stderr } = await check(Buffer.from(wrongRead, 'latin1'));
  expect(code).toBe(2);
  expect(stderr).toContain('Save it as UTF-8');
});
