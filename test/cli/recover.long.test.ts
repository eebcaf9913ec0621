/** `flotilla recover` before it changes anything: its arguments, and the confirmation of the cluster's name. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { confirm, type Terminal } from '../../src/cli/recover/recover-run.ts';
import { runInProcess } from './in-process.ts';
import { run } from './program.ts';

let directory: string;
beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'flotilla-recover-'));
});
afterAll(() => rmSync(directory, { recursive: true }));

/** A terminal with this input, and the output that it receives. */
function person(typed: string, isTTY = true): Terminal & { readonly heard: () => string } {
  const input = Object.assign(new PassThrough(), { isTTY });
  const output = new PassThrough();
  let heard = '';
  output.on('data', (chunk: Buffer) => (heard += chunk.toString()));
  input.end(typed);
  return { input, output, heard: () => heard };
}

describe('the name of the cluster', () => {
  it('is prompted for at a terminal', async () => {
    const terminal = person('prod\n');
    expect(await confirm('prod', undefined, terminal)).toEqual({ how: 'typed' });
    expect(terminal.heard()).toContain("Type the cluster's name to continue: ");
  });

  it.each(['dev\n', 'yes\n', '\n', 'PROD\n', ''])('must be that of this cluster: %j is refused', async (typed) => {
    expect(await confirm('prod', undefined, person(typed))).toEqual({
      refused: `${JSON.stringify(typed.trim())} is not the name of this cluster`,
    });
  });

  it('is not read from a pipe, so a script must pass it as a flag', async () => {
    const refused = {
      refused: "confirmation needs the cluster's name typed at a terminal, or --cluster-name-is <name>",
    };
    expect(await confirm('prod', undefined, person('prod\n', false))).toEqual(refused);
    expect(await confirm('prod', 'prod', person('', false))).toEqual({ how: 'option' });
    expect(await confirm('prod', 'dev', person('prod\n'))).toEqual({
      refused: '"dev" is not the name of this cluster',
    });
  });
});

describe('on the command line', () => {
  it.each([
    [['--lost', 'n2'], "required option '--data <directory>' not specified"],
    [['--data', 'x'], "required option '--lost <nodeIds>' not specified"],
    [['--data', 'x', '--lost', 'n2,,n3'], 'Expected names like n2,n3.'],
  ])('%j is a usage error', async (words, problem) => {
    const ran = await runInProcess(['recover', ...words]);
    expect(ran).toMatchObject({ code: 2, stdout: '', stderr: expect.stringContaining(problem) as string });
  });

  it('an invalid plan file is reported before the directory is opened', async () => {
    const file = join(directory, 'plan.json');
    writeFileSync(file, '{}');
    const missing = join(directory, 'missing.json');
    const ran = await run(['recover', '--data', directory, '--lost', 'n2', '--plans', file, missing]);
    expect(ran).toMatchObject({ code: 2, stdout: '' });
    expect(ran.stderr.trim().split('\n')).toEqual([
      `flotilla: ${file} is not a plan file; create one with flotilla recover --plan`,
      expect.stringContaining(`flotilla: ${missing} can't be read: ENOENT`),
    ]);
  });

  it('a directory without a node is refused', async () => {
    const ran = await run(['recover', '--data', directory, '--lost', 'n2', '--unsafe']);
    expect(ran).toEqual({ code: 1, stdout: '', stderr: `flotilla: ${directory} contains no Flotilla data\n` });
  });
});
